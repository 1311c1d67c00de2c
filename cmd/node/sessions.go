package node

import (
	"context"
	"errors"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/control"
)

// tableSessions has a row for each session of the dashboard that somebody has signed out of, until it would have ended anyway.
const tableSessions = "sessions"

const (
	signOutPatience = 5 * time.Second
	signedOutMost   = 1000 // rows
)

// signedOut is the sessions that were ended for the whole cluster.
type signedOut struct{ log partitionLog }

var _ control.SignedOut = signedOut{}

// Has implements control.SignedOut.
func (s signedOut) Has(session string) bool {
	_, there := s.log.Row(tableSessions, session)
	return there
}

// Add implements control.SignedOut.
func (s signedOut) Add(ctx context.Context, session string, until time.Time) error {
	if rows, _ := s.log.Rows(tableSessions); len(rows) >= signedOutMost {
		return errors.New("too many sessions were ended within 12 hours")
	}
	ctx, cancel := context.WithTimeout(ctx, signOutPatience)
	defer cancel()
	_, err := s.log.Put(ctx, tables.Put{Table: tableSessions, Key: session, Value: []byte("1"), ExpireMs: until.UnixMilli()})
	return err
}
