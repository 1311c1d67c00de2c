package pusherhooks

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"time"

	"innkeeper/cluster/tables"
)

const (
	recordTimeout = 10 * time.Second
	recordRetry   = time.Second
)

// value returns the app's row, or nil if it needs none.
func (s servedApp) value() []byte {
	if len(s.identities) == 0 {
		return nil
	}
	value, _ := json.Marshal(s.identities) // strings and numbers always encode
	return value
}

// noteUnrecorded compares an app's row with what is served. k.mu is held.
func (k *Keeper) noteUnrecorded(app string) {
	if row, _ := k.cfg.Log.Row(Table, app); bytes.Equal(row.Value, k.served[app].value()) {
		delete(k.unrecorded, app)
		return
	}
	k.unrecorded[app] = true
	k.Wake()
}

// Wake makes Run look for work. Call it when this node may have become the leader. It never blocks.
func (k *Keeper) Wake() { k.wake.Raise() }

// Run calls Record after each change, until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	for {
		var retry <-chan time.Time
		attempt, cancel := context.WithTimeout(ctx, recordTimeout)
		err := k.Record(attempt)
		cancel()
		if err != nil {
			k.cfg.Logger.Debug("cannot store the identities of Pusher webhooks; retrying", "err", err)
			retry = time.After(recordRetry)
		}
		select {
		case <-k.wake:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// Record stores the identities that this node serves, if it leads.
func (k *Keeper) Record(ctx context.Context) (err error) {
	select {
	case k.recording <- struct{}{}:
		defer func() { <-k.recording }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if !k.cfg.Leads() || len(k.due()) == 0 {
		return nil
	}
	if err := k.cfg.Settled(ctx); err != nil {
		return err
	}
	for app, s := range k.due() {
		value := s.value()
		_, failure := k.cfg.Log.Swap(ctx, tables.Put{Table: Table, Key: app, Value: value}, s.rowVersion, value == nil)
		if !errors.Is(failure, tables.ErrExists) { // otherwise the row has changed, and Serve is about to be called
			err = errors.Join(err, failure)
		}
	}
	return err
}

// due returns the apps whose rows have to be written.
func (k *Keeper) due() map[string]servedApp {
	k.mu.Lock()
	defer k.mu.Unlock()
	due := map[string]servedApp{}
	for app := range k.unrecorded {
		due[app] = k.served[app]
	}
	return due
}
