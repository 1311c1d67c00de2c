// Package compat raises the cluster's feature level when a setting comes into use that an older release would mishandle. From then on
// the cluster refuses nodes of that release.
//
// Log commands and frames carry their own level. This package covers features that an older node would not notice, because they are
// only settings or table rows. audit_test.go records the decision for every such feature.
package compat

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/raftstore"
	"innkeeper/transport/admin/control/applied"
	"innkeeper/transport/auth"
)

// Usage is the configuration that is in effect in a cluster.
type Usage struct {
	Apps        []config.App        // from configuration files
	RuntimeApps map[string]auth.App // created or extended through an API
	Applied     *applied.Apps       // nil if each node uses its own file

	MemberEvents bool // some app has member events
	RegionEvents bool // this node has a region, and some app has lifecycle events

	Requested raftstore.Level // by the setting cluster.feature_level; 0 if it is not set
}

// gatedFeature is a feature that a configuration can use.
type gatedFeature struct {
	protocol.Feature
	inUse func(Usage) bool
}

// features is ordered by descending level.
var features = []gatedFeature{
	{protocol.PongSetting, usesPongSetting},
	{protocol.KafkaCompression, usesKafkaCompression},
	{protocol.ForwardedEdits, func(u Usage) bool { return anyNamespace(u, func(n config.Namespace) bool { return n.ForwardEdits }) }},
	{protocol.NamespaceLossGrace, usesLossGrace},
	{protocol.PreviousSecrets, usesPreviousSecrets},
	{protocol.WorkerKeys, usesWorkerKeys},
	{protocol.Outboxes, func(u Usage) bool {
		return slices.ContainsFunc(u.Apps, func(app config.App) bool { return len(app.Outboxes) > 0 })
	}},
	{protocol.DeclaredLimits, usesDeclaredLimits},
	{protocol.NewPusher, usesLevel4Pusher},
	{protocol.MemberEvents, func(u Usage) bool { return u.MemberEvents }},
	{protocol.RegionEvents, func(u Usage) bool { return u.RegionEvents }},
	{protocol.DialectSettings, usesDialects},
	{protocol.NewRules, usesLevel3Rules},
	{protocol.StoredMessages, usesPersist},
	{protocol.AppliedApps, usesConfigApply},
}

// Required returns the feature in use that has the highest level. It returns false if every release can serve the cluster.
func Required(u Usage) (protocol.Feature, bool) {
	for _, f := range features {
		if f.Level() >= int(u.Requested) && f.inUse(u) {
			return f.Feature, true
		}
	}
	if u.Requested > raftstore.LevelReleased {
		return protocol.AtLevel("the setting cluster.feature_level", int(u.Requested)), true
	}
	return protocol.Feature{}, false
}

// UsesInactive reports whether a feature is in use that the cluster has yet to activate. It does not examine the use of the others.
func UsesInactive(u Usage, cluster protocol.Gate) bool {
	return slices.ContainsFunc(features, func(f gatedFeature) bool { return !cluster.Active(f.Feature) && f.inUse(u) })
}

// next returns the feature for which the level must be raised. The setting comes last, because an older node can prevent its level while
// it permits the one that a feature needs.
func next(u Usage, cluster protocol.Gate) (protocol.Feature, bool) {
	withoutSetting := u
	withoutSetting.Requested = 0
	if f, ok := Required(withoutSetting); ok && !cluster.Active(f) {
		return f, true
	}
	f, ok := Required(u)
	return f, ok && !cluster.Active(f)
}

func usesDialects(u Usage) bool {
	for _, app := range u.RuntimeApps {
		if len(app.Dialects) > 0 {
			return true
		}
	}
	return slices.ContainsFunc(u.Apps, func(app config.App) bool { return app.HasDialects() })
}

func usesWorkerKeys(u Usage) bool {
	for _, app := range u.RuntimeApps {
		if slices.ContainsFunc(app.Keys, func(k auth.AppKey) bool { return k.Passive || namesWork(k.Capability) }) {
			return true
		}
	}
	return slices.ContainsFunc(u.Apps, func(app config.App) bool {
		return slices.ContainsFunc(app.Keys, func(k config.Key) bool { return k.Passive || listsWork(k.Capability) })
	})
}

func usesDeclaredLimits(u Usage) bool {
	return slices.ContainsFunc(u.Apps, func(app config.App) bool { return app.Plan != "" || len(app.Limits) > 0 })
}

func namesWork(capability string) bool {
	var parsed map[string][]string
	return json.Unmarshal([]byte(capability), &parsed) == nil && listsWork(parsed)
}

func listsWork(capability map[string][]string) bool {
	for _, operations := range capability {
		if slices.Contains(operations, auth.Work.String()) {
			return true
		}
	}
	return false
}

func usesPersist(u Usage) bool { return anyNamespace(u, persists) }

func usesLossGrace(u Usage) bool {
	return anyNamespace(u, func(n config.Namespace) bool { return n.LossGrace != nil })
}

func anyNamespace(u Usage, matches func(config.Namespace) bool) bool {
	for _, app := range u.Apps {
		if slices.ContainsFunc(app.Namespaces, matches) {
			return true
		}
	}
	for _, app := range u.RuntimeApps {
		for _, stored := range app.Namespaces {
			if n, err := terms.Namespace(stored); err == nil && matches(n) {
				return true
			}
		}
	}
	return false
}

func persists(n config.Namespace) bool {
	o := terms.Overrides(n)
	return o.PersistAge > 0 || o.PersistMessages > 0 || o.PersistBytes > 0 || o.PersistLast > 0
}

// usesConfigApply ignores apps that came from a changed file: editing the files is how an operator prepares a rollback.
func usesConfigApply(u Usage) bool {
	return u.Applied != nil && !strings.HasPrefix(u.Applied.By, "the file of node ")
}

const (
	retryInterval = 100 * time.Millisecond // while the level is too low for a feature in use
	warnAfter     = 10 * time.Second       // nodes that have just started need a moment to announce their level
	warnInterval  = 10 * time.Minute
)

// Gate keeps the feature level at or above what the configuration in effect requires. It looks at the current state and not at changes,
// so it also covers features that an earlier release began to use without raising the level.
type Gate struct {
	changed chan struct{}
}

// NewGate returns a Gate that does nothing until Run is called.
func NewGate() *Gate { return &Gate{changed: make(chan struct{}, 1)} }

// Changed tells the gate that the usage may have changed. It never blocks.
func (g *Gate) Changed() {
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// Run raises the level whenever usage requires it, until ctx ends.
func (g *Gate) Run(ctx context.Context, log protocol.Gate, usage func() Usage, logger *slog.Logger) {
	for newest := protocol.AtLevel("", protocol.LevelNewest); !log.Active(newest); {
		if f, ok := next(usage(), log); ok {
			g.raise(ctx, log, f, logger)
			if ctx.Err() != nil {
				return
			}
			continue
		}
		select {
		case <-g.changed:
		case <-ctx.Done():
			return
		}
	}
}

// raise retries until the level is high enough for f, the usage changes or ctx ends.
func (g *Gate) raise(ctx context.Context, log protocol.Gate, f protocol.Feature, logger *slog.Logger) {
	retry := time.NewTicker(retryInterval)
	defer retry.Stop()
	for warnAt := time.Now().Add(warnAfter); ; {
		err := log.Require(ctx, f)
		if err == nil {
			return
		}
		if unsupported, ok := errors.AsType[*protocol.UnsupportedError](err); ok && !unsupported.Pending && time.Now().After(warnAt) {
			logger.Warn("a feature is in use that some nodes do not support; its guarantees do not hold until they are upgraded", "feature", f.String(), "err", err)
			warnAt = time.Now().Add(warnInterval)
		}
		select {
		case <-retry.C:
		case <-g.changed:
			return
		case <-ctx.Done():
			return
		}
	}
}
