package node

import (
	"fmt"
	"reflect"
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/liveconfig"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/cmd/node/internal/tlscerts"
)

// Reload replaces what can change while the node runs by that of another configuration, which was validated: apps with their
// keys, namespaces and rules, the files of certificates, who may use the admin address, limits, cluster.secrets, and some of what
// sets the life of channels. Apps that have changed take effect on all nodes (package applied). log.level counts as replaced, although it is up to the owner of Options.Logger. It returns the paths
// of what has changed, and of what still differs and needs a restart. On an error nothing has changed. It does not wait until
// everything is in effect.
func (n *Node) Reload(next config.Config) (changed, restart []string, err error) {
	changed, restart, err = n.reload(next)
	if err != nil {
		n.ReloadFailed()
	} else {
		n.live.SetLastReload(liveconfig.Reload{Restart: restart})
	}
	return changed, restart, err
}

// ReloadFailed makes the cluster status report a failed reload until the next one succeeds. Call it if the configuration could not be read.
func (n *Node) ReloadFailed() {
	n.live.SetLastReload(liveconfig.Reload{Failed: true, Restart: n.live.LastReload().Restart})
}

// IgnoresFileApps reports whether the node serves the cluster's apps instead of the different ones in its own configuration.
func (n *Node) IgnoresFileApps() bool {
	b := n.boot.Load()
	return b != nil && b.catalog.IgnoresFile()
}

func (n *Node) reload(next config.Config) (changed, restart []string, err error) {
	if err := terms.CheckKeys(next.Apps); err != nil {
		return nil, nil, fmt.Errorf("apps: %w", err)
	}
	if err := liveconfig.CheckIssuers(next.Apps); err != nil {
		return nil, nil, err
	}
	if _, err := terms.Rules(next.Apps, config.TLS.Config); err != nil {
		return nil, nil, err
	}
	next = next.Completed()
	if err := n.review(next); err != nil {
		return nil, nil, err
	}
	var was, now *config.Config
	n.live.Update(func(current *config.Config) *config.Config {
		was = current
		now, err = n.takeOver(current, &next)
		return now
	})
	if err != nil {
		return nil, nil, err
	}
	n.checkSettings(*now)
	if b := n.boot.Load(); b != nil {
		b.reconciler.Reloaded()
		b.catalog.Applied.Reloaded()
	}
	next.Apps = now.Apps // a file whose apps are not in effect is reported in the log and the cluster status
	return config.Changes(*was, *now), config.Changes(*now, next), nil
}

// review refuses a configuration that conflicts with what the cluster has stored.
func (n *Node) review(next config.Config) error {
	b := n.boot.Load()
	if b == nil || !b.view.Lease.CaughtUp() { // as at startup, the status reports conflicts later
		return nil
	}
	if len(next.Apps) == 0 || reflect.DeepEqual(next.Apps, n.live.FileApps()) || !n.role.appliesFile && b.catalog.Adopts() {
		next.Apps = n.live.Apps() // the apps in effect stay
		return b.accounting.Limits.CheckPlans(terms.Limits(&next))
	}
	_, err := b.reconciler.Review(&next)
	return err
}

// takeOver returns was with the reloadable settings of next, and puts the certificates and cluster secrets of next into use.
func (n *Node) takeOver(was, next *config.Config) (*config.Config, error) {
	now := config.TakeOver(*was, *next)
	tlscerts.TakeFileNames(&now.Node, &next.Node)
	useCertificates, err := n.certs.Prepare(&now.Node, &next.Node)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(was.Cluster.Secrets, next.Cluster.Secrets) {
		if err := n.keys.Set(next.Cluster.Secrets); err != nil {
			return nil, fmt.Errorf("cluster.secrets: %w", err)
		}
	}
	useCertificates()
	n.live.SetFileApps(next.Apps)
	if b := n.boot.Load(); b != nil {
		now.Apps = b.catalog.Resolve(next.Apps)
	}
	return &now, nil
}
