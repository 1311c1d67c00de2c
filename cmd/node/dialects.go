package node

import (
	"context"
	"errors"
	"reflect"
	"sync"

	"innkeeper/cmd/node/terms"
	"innkeeper/raftstore"
	"innkeeper/transport/control"
	"innkeeper/transport/pusher"
)

// dialectState remembers the apps that the dialects were last given.
type dialectState struct {
	mu   sync.Mutex
	apps []terms.DialectApp

	pusher pusher.Apps
}

// applyDialects passes the apps in effect to each dialect that has per-app settings, and reports whether they have changed.
func (b *boot) applyDialects() (changed bool) {
	b.dialects.mu.Lock()
	defer b.dialects.mu.Unlock()
	all, err := terms.DialectApps(b.node.inForce.Load().Apps, b.authority.Apps())
	if err != nil {
		b.log.Error("dialect settings in the partition log cannot be read and are ignored", "err", err)
	}
	var apps []terms.DialectApp
	for _, app := range all {
		if app.HasDialects() {
			apps = append(apps, app)
		}
	}
	if reflect.DeepEqual(apps, b.dialects.apps) {
		return false
	}
	b.dialects.apps = apps
	b.applyPusher(apps)
	b.centrifugo.apply(apps)
	return true
}

// dialectOps are the operations of the control API on the dialect sections of apps.
func (b *boot) dialectOps() map[string]control.Op {
	schema := terms.DialectSchema{File: b.node.inForce.Load().Apps, Stored: b.authority.Apps}
	return b.newControl().DialectOps(schema, func(ctx context.Context) error {
		err := b.store.Require(ctx, "dialect settings", raftstore.Level3)
		if _, older := errors.AsType[*raftstore.OlderError](err); older {
			return control.Conflict("%v", err)
		}
		return err
	})
}
