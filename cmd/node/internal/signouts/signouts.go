// Package signouts stores the dashboard sessions that were ended, for the whole cluster.
//
// Each is a row in the log until the session would have expired. A node that cannot write the row keeps the sign-out as pending, and writes
// it when the cluster has a quorum again. A pending sign-out is also an empty file in the data directory, so that it outlasts a restart.
package signouts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"innkeeper/actor/std/durable"
	"innkeeper/cluster/tables"
	"innkeeper/transport/web/standing"
)

const (
	table      = "sessions"
	filePrefix = "signed-out-" // followed by the session, a dot and its end in Unix seconds

	writeTimeout = 5 * time.Second
	retryEvery   = 200 * time.Millisecond
	maxEnded     = 1000 // rows, and also pending sign-outs
)

var errTooMany = errors.New("too many sessions were ended within 12 hours; replace their token to end all of them")

// Log is the part of the tables in the log that a List uses.
type Log interface {
	Row(table, key string) (tables.Row, bool)
	Rows(table string) ([]tables.Row, uint64)
	Put(context.Context, tables.Put) (uint64, error)
}

// List implements control.SignedOut.
type List struct {
	log      Log
	standing func() standing.Standing
	now      func() time.Time
	dir      string // empty on a gateway node, which has no disk
	added    chan struct{}

	mu      sync.Mutex
	pending map[string]time.Time // the end of each session
}

// Open returns a List with the pending sign-outs of a data directory.
func Open(log Log, state func() standing.Standing, now func() time.Time, dir string) (*List, error) {
	l := &List{log: log, standing: state, now: now, dir: dir, added: make(chan struct{}, 1), pending: map[string]time.Time{}}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the pending sign-outs: %w", err)
	}
	for _, entry := range entries {
		name, ours := strings.CutPrefix(entry.Name(), filePrefix)
		session, end, _ := strings.Cut(name, ".")
		if unix, err := strconv.ParseInt(end, 10, 64); ours && err == nil {
			l.pending[session] = time.Unix(unix, 0)
		}
	}
	return l, nil
}

// Has reports whether a session was ended, as far as this node knows.
func (l *List) Has(session string) bool {
	l.mu.Lock()
	_, pending := l.pending[session]
	l.mu.Unlock()
	_, recorded := l.log.Row(table, session)
	return pending || recorded
}

// Current reports whether this node has the latest rows.
func (l *List) Current() bool { return l.standing() == standing.InTouch }

// Add ends a session. If the log cannot record that now, Add returns the reason and Run records it later.
func (l *List) Add(ctx context.Context, session string, until time.Time) error {
	if err := l.record(ctx, session, until); err != nil {
		return errors.Join(err, l.keep(session, until))
	}
	return nil
}

// Run records the pending sign-outs until ctx ends.
func (l *List) Run(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if !l.recordPending(ctx) {
			retry = time.After(retryEvery)
		}
		select {
		case <-retry:
		case <-l.added:
		case <-ctx.Done():
			return
		}
	}
}

// recordPending reports whether it has left no sign-out pending.
func (l *List) recordPending(ctx context.Context) bool {
	l.mu.Lock()
	pending := maps.Clone(l.pending)
	l.mu.Unlock()
	for session, until := range pending {
		if l.now().Before(until) && l.record(ctx, session, until) != nil {
			return false
		}
		if l.dir != "" {
			_ = os.Remove(l.file(session, until)) // a file that stays is recorded again after a restart
		}
		l.mu.Lock()
		delete(l.pending, session)
		l.mu.Unlock()
	}
	return true
}

func (l *List) record(ctx context.Context, session string, until time.Time) error {
	if !l.Current() {
		return errors.New("this node is not in touch with the cluster")
	}
	if rows, _ := l.log.Rows(table); len(rows) >= maxEnded {
		return errTooMany
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_, err := l.log.Put(ctx, tables.Put{Table: table, Key: session, Value: []byte("1"), ExpireMs: until.UnixMilli()})
	return err
}

// keep makes a sign-out pending.
func (l *List) keep(session string, until time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) >= maxEnded {
		return errTooMany
	}
	l.pending[session] = until
	select {
	case l.added <- struct{}{}:
	default:
	}
	if l.dir == "" {
		return nil
	}
	if err := os.WriteFile(l.file(session, until), nil, 0o600); err != nil {
		return err
	}
	return durable.SyncDir(l.dir)
}

func (l *List) file(session string, until time.Time) string {
	return filepath.Join(l.dir, fmt.Sprintf("%s%s.%d", filePrefix, session, until.Unix()))
}
