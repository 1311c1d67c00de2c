package debugconsole

import (
	"log/slog"
	"sync"
	"time"

	"innkeeper/transport/auth"
	"innkeeper/transport/telemetry/console"
)

// In each period, the log gets one line for each key and kind of warning, and at most maxLogged lines.
const (
	logPeriod = time.Hour
	maxLogged = 1000
)

// TokenWarnings reports mistakes in tokens to the console and the log. It is safe for concurrent use.
type TokenWarnings struct {
	Hub    *console.Hub
	Logger *slog.Logger

	mu     sync.Mutex
	since  time.Time
	logged map[[2]string]bool
}

// Report implements auth.Keys.Warn.
func (t *TokenWarnings) Report(w auth.Warning) {
	t.Hub.Record(w.App, console.Entry{Type: console.Request, Protocol: "ably", User: w.ClientID, Summary: "warning: " + w.Event + ": " + w.Detail})
	first := t.note(w)
	if first {
		t.Logger.Warn(w.Event, "app", w.App, "key", w.KeyName, "reason", w.Detail)
	}
}

func (t *TokenWarnings) note(w auth.Warning) (first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.since) >= logPeriod {
		t.since, t.logged = time.Now(), map[[2]string]bool{}
	}
	id := [2]string{w.KeyName, w.Event}
	if t.logged[id] || len(t.logged) >= maxLogged {
		return false
	}
	t.logged[id] = true
	return true
}
