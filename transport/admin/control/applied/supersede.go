package applied

import (
	"context"
	"errors"

	"innkeeper/cluster/tables"
)

// supersede calls Config.Supersede for the committed apps. A conflict means that another writer has made progress, so it retries until
// ctx ends.
func (k *Keeper) supersede(ctx context.Context) error {
	if k.Supersede == nil {
		return nil
	}
	for ctx.Err() == nil {
		s, err := k.state(ctx)
		if err != nil || s.Apps == nil {
			return err
		}
		err = k.Supersede(ctx, s.Apps, k.Fence(s))
		if !errors.Is(err, tables.ErrExists) {
			return err
		}
	}
	return ctx.Err()
}

// Fence returns a function that fails with tables.ErrExists once other apps than those of s have been committed.
func (k *Keeper) Fence(s State) func() error {
	return func() error {
		if row, _ := k.Log.Row(Table, keyApps); row.Version != s.version {
			return tables.ErrExists
		}
		return nil
	}
}
