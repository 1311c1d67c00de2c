package logadapter

import (
	"context"
	"errors"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/control"
)

// tableSessions has a row for each dashboard session that was signed out, until the session would have expired.
const tableSessions = "sessions"

const (
	signOutTimeout   = 5 * time.Second
	maxEndedSessions = 1000 // rows
)

// SignedOut stores the dashboard sessions that were ended, for the whole cluster.
type SignedOut struct{ Log Tables }

var _ control.SignedOut = SignedOut{}

// Has implements control.SignedOut.
func (s SignedOut) Has(session string) bool {
	_, ok := s.Log.Row(tableSessions, session)
	return ok
}

// Add implements control.SignedOut.
func (s SignedOut) Add(ctx context.Context, session string, until time.Time) error {
	if rows, _ := s.Log.Rows(tableSessions); len(rows) >= maxEndedSessions {
		return errors.New("too many sessions were ended within 12 hours")
	}
	ctx, cancel := context.WithTimeout(ctx, signOutTimeout)
	defer cancel()
	_, err := s.Log.Put(ctx, tables.Put{Table: tableSessions, Key: session, Value: []byte("1"), ExpireMs: until.UnixMilli()})
	return err
}
