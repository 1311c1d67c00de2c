// Package compat raises the cluster's feature level when a setting comes into use that an older release would mishandle. From then on
// the cluster refuses nodes of that release.
//
// Log commands and frames carry their own level. This package covers features that an older node would not notice, because they are
// only settings or table rows. audit_test.go records the decision for every such feature.
package compat

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/raftstore"
)

// Usage is the configuration that is in effect in a cluster.
type Usage struct {
	Apps    []*definition.App
	Applied *applied.Apps // nil if each node uses its own file

	MemberEvents bool // some app has member events
	RegionEvents bool // this node has a region, and some app has lifecycle events

	Requested raftstore.Level // by the setting cluster.feature_level; 0 if it is not set
}

// features lists the features in use that raise the level.
func (u Usage) features() (list []protocol.Feature) {
	add := func(used bool, f protocol.Feature) {
		if used && !slices.Contains(list, f) {
			list = append(list, f)
		}
	}
	add(u.MemberEvents, protocol.MemberEvents)
	add(u.RegionEvents, protocol.RegionEvents)
	for _, app := range u.Apps {
		for _, use := range app.Features() {
			add(use.Policy != definition.Refuse, use.Feature)
		}
	}
	// Apps that came from a changed file do not count, because editing the files is how an operator prepares a rollback.
	add(u.Applied != nil && !u.Applied.FromFile(), protocol.AppliedApps)
	return list
}

// Required returns the feature in use that has the highest level. It returns false if every release can serve the cluster.
func Required(u Usage) (protocol.Feature, bool) {
	list := u.features()
	if u.Requested > raftstore.LevelReleased {
		list = append(list, protocol.AtLevel("the setting cluster.feature_level", int(u.Requested)))
	}
	if len(list) == 0 {
		return protocol.Feature{}, false
	}
	return slices.MaxFunc(list, func(a, b protocol.Feature) int { return a.Level() - b.Level() }), true
}

// UsesInactive reports whether a feature is in use that the cluster has yet to activate.
func UsesInactive(u Usage, cluster protocol.Gate) bool {
	return slices.ContainsFunc(u.features(), func(f protocol.Feature) bool { return !cluster.Active(f) })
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

const (
	retryInterval = 100 * time.Millisecond // while the level is too low for a feature in use
	warnAfter     = 10 * time.Second       // nodes that have just started need a moment to announce their level
	warnInterval  = 10 * time.Minute
)

// KeepLevel keeps the feature level at or above what usage requires, until ctx ends. changed signals that the usage may differ. It looks at
// the current state and not at changes, so it also covers features that an earlier release began to use without raising the level.
func KeepLevel(ctx context.Context, log protocol.Gate, usage func() Usage, changed <-chan struct{}, logger *slog.Logger) {
	for newest := protocol.AtLevel("", protocol.LevelNewest); !log.Active(newest) && ctx.Err() == nil; {
		if f, ok := next(usage(), log); ok {
			raise(ctx, log, f, changed, logger)
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// raise retries until the level is high enough for f, the usage changes or ctx ends.
func raise(ctx context.Context, log protocol.Gate, f protocol.Feature, changed <-chan struct{}, logger *slog.Logger) {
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
		case <-changed:
			return
		case <-ctx.Done():
			return
		}
	}
}
