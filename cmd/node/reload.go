package node

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"innkeeper/channel"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/rotation"
	"innkeeper/cmd/node/terms"
	"innkeeper/transport/auth/authority"
)

// Reload replaces what can change while the node runs by that of another configuration, which was validated: apps with their
// keys, namespaces and rules, the files of certificates, who may use the admin address, limits, cluster.secrets, and some of what
// sets the life of channels. Apps that have changed take effect on all nodes (package applied). log.level counts as replaced, although it is up to the owner of Options.Logger. It returns the paths
// of what has changed, and of what still differs and needs a restart. On an error nothing has changed. It does not wait until
// everything is in effect.
func (n *Node) Reload(next config.Config) (changed, restart []string, err error) {
	if _, err := terms.Keys(next.Apps); err != nil {
		return nil, nil, fmt.Errorf("apps: %w", err)
	}
	if err := checkIssuers(next.Apps); err != nil {
		return nil, nil, err
	}
	if _, err := terms.Rules(next.Apps, config.TLS.Config); err != nil {
		return nil, nil, err
	}
	next = next.Completed()
	n.reloading.Lock()
	defer n.reloading.Unlock()
	was := n.inForce.Load()
	now := config.TakeOver(*was, next)
	renameCertificates(&now.Node, &next.Node)
	useCertificates, err := n.certs.prepare(&now.Node, &next.Node)
	if err != nil {
		return nil, nil, err
	}
	if !slices.Equal(was.Cluster.Secrets, next.Cluster.Secrets) {
		if err := n.keys.Set(next.Cluster.Secrets); err != nil {
			return nil, nil, fmt.Errorf("cluster.secrets: %w", err)
		}
		n.warnOpen()
	}
	useCertificates()
	b := n.boot.Load()
	file := next.Apps
	n.file.Store(&file)
	if b != nil {
		now.Apps = b.appsInForce(next.Apps)
	}
	next.Apps = now.Apps // what is left to say of them is in the log and in the status of the cluster
	n.inForce.Store(&now)
	if !reflect.DeepEqual(was.Admin, now.Admin) {
		n.warnReadable()
	}
	if b != nil {
		nudge(b.reload)
		b.applied.Reloaded()
	}
	return config.Changes(*was, now), config.Changes(now, next), nil
}

// followConfig applies each configuration that comes into force after cfg, and replaced CA and key files, until life ends.
func (b *boot) followConfig(life context.Context, cfg *config.Config) {
	var files rotation.Watcher
	check := time.NewTicker(rotation.Interval)
	defer check.Stop()
	for {
		if now := b.node.inForce.Load(); now != cfg {
			cfg = now
			b.reconfigure()
		}
		select {
		case <-b.reload:
		case <-check.C:
			if files.Changed(b.trustFiles(cfg)) {
				b.setIssuersAgain()
				b.reloadRules()
			}
		case <-life.Done():
			return
		}
	}
}

// trustFiles lists the CA files and key files in use, including those of rules that were created at run time.
func (b *boot) trustFiles(cfg *config.Config) []string {
	paths := rotation.Files(cfg.Apps)
	for target := range b.node.targetsRead.values.Range {
		if path := target.(config.TLS).CAFile; path != "" {
			paths = append(paths, path)
		}
	}
	return paths
}

// setIssuersAgain reads the files of the current issuers again.
func (b *boot) setIssuersAgain() {
	b.using.Lock()
	defer b.using.Unlock()
	b.setIssuers(b.node.inForce.Load().Apps)
}

// reconfigure applies the configuration in force.
func (b *boot) reconfigure() {
	b.useConfig()
	b.tables.Reapply(authority.TableApps)
	b.reloadRules()
	b.settingsChanged()
}

// settingsChanged applies the settings of channels to those that are open, and to what is stored of all.
func (b *boot) settingsChanged() {
	b.levelGate.Changed()
	b.host.Reconfigure()
	b.trimMessages()
}

// useConfig applies what follows from the configuration in force alone. Keys take effect when the apps of the log are applied next.
func (b *boot) useConfig() {
	b.using.Lock()
	defer b.using.Unlock()
	cfg := b.node.inForce.Load()
	keys, err := terms.Keys(cfg.Apps)
	if err != nil {
		b.log.Error("keys of the configuration cannot be used", "err", err) // Reload has checked them
		return
	}
	b.setIssuers(cfg.Apps)
	b.authority.Reload(keys, terms.Accounts(cfg.Apps), b.adopts.Load())
	b.lifecycle.Reload(terms.Lifecycles(cfg.Apps))
	b.setSettings(cfg)
	if b.admin.Load() != nil {
		b.setAdmin()
	}
}

func (b *boot) reloadRules() {
	if err := b.rules.Reload(b.authority.Apps()); err != nil {
		b.log.Error("some rules in the configuration could not be activated", "err", err) // a file of TLS is gone
	}
	b.memberEvents.Refresh()
}

// channelSettings are the settings of each channel.
type channelSettings func(app, name string) channel.Settings

func (b *boot) setSettings(cfg *config.Config) {
	for _, app := range cfg.Apps {
		for _, n := range app.Namespaces {
			b.messages.Prepare(terms.Persist(terms.Overrides(n)))
		}
	}
	settings := channelSettings(terms.Settings(*cfg, b.authority.Namespace, b.taps.Wants, b.limits.OfChannel, b.lifecycle.Of))
	settings = terms.WithPusher(settings, &b.dialects.pusher)
	settings = b.centrifugo.over(settings, cfg)
	b.settings.Store(&settings)
}

func (b *boot) setAdmin() {
	handler := b.adminHandler()
	b.admin.Store(&handler)
}
