package node

import (
	"context"
	"crypto/tls"
	"slices"
	"strings"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/terms"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/control/applied"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/rules"
	"innkeeper/transport/hook"
)

// newRules makes the taps and what supplies them and the dispatcher with rules.
func (b *boot) newRules() {
	b.lifecycle = &rules.Lifecycle{
		Configured: terms.Lifecycles(b.node.inForce.Load().Apps), AppsAPI: b.node.cfg.Auth.AppsAPI, Apps: b.authority.Apps,
		Gateway: func() rules.Gateway { return b.gatewayWithChannels() }, Site: b.site,
	}
	b.taps = dispatch.NewTaps(dispatch.TapsConfig{
		Source: channels{b}, Dial: b.node.net.Dial, Site: b.site, Keeps: b.keepsMessages, Debounce: b.node.cfg.Channels.OccupancyInterval, Logger: b.log, Complain: b.lifecycle.Complain,
		Tracer: b.node.tracer, Clock: b.clock,
	})
	b.hooks = hook.NewSet(hook.Config{Dial: b.node.net.Dial, Site: b.site, Clock: b.clock, Logger: b.log})
	b.rules = rules.New(rules.Config{
		Dispatcher: func() rules.Dispatcher { return b.dispatcher }, Taps: b.nodeRules(), Lifecycle: b.lifecycle, Logger: b.log,
		Configured: b.configuredRules, Made: b.rulesOfApp,
	})
}

// keepsMessages says for how long a channel keeps messages for rules; 0: as long as there is room.
func (b *boot) keepsMessages(app, name string) time.Duration {
	of := (*b.settings.Load())(app, name)
	if of.Persist != (channel.Persist{}) {
		return of.Persist.Age
	}
	return of.Retention
}

// configuredRules are the rules of the configuration in force.
func (b *boot) configuredRules() []dispatch.Rule {
	list, unread := terms.Rules(b.node.inForce.Load().Apps, b.node.targetTLS)
	b.complainOfFiles(unread)
	return append(list, b.pusherRules()...)
}

// complainOfFiles logs what terms.Rules could not read.
func (b *boot) complainOfFiles(unread error) {
	if unread != nil {
		b.log.Error("a rule cannot deliver: this node cannot read the rule's files; copy them to this node and send SIGHUP", "err", unread)
	}
}

// targetTLS reads the files of a rule's target. If they cannot be read again, what was read before stays in force.
func (n *Node) targetTLS(t config.TLS) (*tls.Config, error) {
	c, err := t.Config()
	read, ok := n.targetsRead.or(t, c, err)
	if !ok {
		return nil, err
	}
	if err != nil {
		n.log.Warn("the files of a rule's target cannot be read again; keeping the previous contents", "err", err)
	}
	return read, nil
}

func (b *boot) newDispatcher() (*dispatch.Dispatcher, error) {
	events, err := b.rules.Begin()
	if err != nil {
		return nil, err
	}
	return dispatch.New(dispatch.Config{
		Log:   joined[dispatch.EventLog](b.node.opts.joints.events, eventLog{b.store}),
		Rules: events, Parked: partitionLog{b.store}, Settled: b.rulesSettled, Unserved: b.unserved, Dial: b.node.net.Dial, Logger: b.log,
		Counts: b.occupancyOf, Occupied: b.occupiedSnapshot, Site: b.site, Complain: b.lifecycle.Complain, Holds: b.cluster.LeaseHeld, Tracer: b.node.tracer, Clock: b.clock,
	})
}

// rulesOfApp are the rules of an app that were made at run time and are on. Those that cannot be served are logged and left
// out. An app that is disabled keeps its rules: its channels are vacated, and targets have to be notified.
func (b *boot) rulesOfApp(app *auth.App) (list []dispatch.Rule) {
	whole := terms.Schema{Apps: b.node.inForce.Load().Apps}.WithKeys(app)
	for i := range app.Rules {
		one := &app.Rules[i]
		named := func(r config.Rule) bool { return r.ID == one.ID }
		if one.Disabled || b.adopts.Load() && slices.ContainsFunc(whole.Rules, named) { // the configuration wins
			continue
		}
		made, unread, err := terms.Made(whole, one, b.node.targetTLS)
		if err != nil {
			b.log.Error("rule ignored: this node cannot serve it", "app", app.ID, "rule", one.ID, "err", err)
			continue
		}
		b.complainOfFiles(unread)
		list = append(list, made)
	}
	return list
}

// unserved reports whether a cursor is that of a rule in the log which rulesOfApp leaves out with an error.
func (b *boot) unserved(cursor string) bool {
	id, rule, _ := strings.Cut(cursor, "/")
	app := b.authority.Apps()[id]
	i := slices.IndexFunc(app.Rules, func(r auth.Rule) bool { return r.ID == rule && !r.Disabled })
	if i < 0 {
		return false
	}
	_, _, err := terms.Made(terms.Schema{Apps: b.node.inForce.Load().Apps}.WithKeys(&app), &app.Rules[i], b.node.targetTLS)
	return err != nil
}

// rulesSettled returns when this node serves the rules that were made anywhere before the call.
func (b *boot) rulesSettled(ctx context.Context) error {
	if err := b.store.ReadIndex(ctx); err != nil {
		return err
	}
	for _, table := range []string{applied.Table, authority.TableApps} {
		if version := b.store.TableVersion(table); version > 0 {
			if err := b.tables.Wait(ctx, table, version); err != nil {
				return err
			}
		}
	}
	return nil
}

// site is the name of this cluster towards clients and backends.
func (b *boot) site() string {
	id := b.store.View().ClusterID
	return id[:min(8, len(id))]
}

// occupancyOf is a channel's occupancy as integration rules report it.
func (b *boot) occupancyOf(ctx context.Context, app, name string) (frame.Counts, error) {
	r, err := b.gateway.Channels().Query(ctx, app, name)
	return r.Counts, err
}

// channels are this node's channels as rules read them.
type channels struct{ b *boot }

func (c channels) History(ctx context.Context, app, name string, q frame.History) (frame.HistoryResult, error) {
	return c.b.gateway.Channels().History(ctx, app, name, q)
}

func (c channels) Query(ctx context.Context, app, name string) (frame.QueryResult, error) {
	return c.b.gateway.Channels().Query(ctx, app, name)
}

func (c channels) Told(part uint32, epoch uint64, app, name, serial string) {
	c.b.host.Told(part, epoch, app, name, serial)
}

func (c channels) SentOnDisk(app, name string) string { return c.b.host.SentOnDisk(app, name) }

func (c channels) Counted(part uint32, epoch uint64, app, name string, counts frame.Counts) {
	c.b.host.Counted(part, epoch, app, name, counts)
}
