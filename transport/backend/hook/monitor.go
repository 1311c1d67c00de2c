package hook

import (
	"log/slog"
	"sync"
	"time"

	"innkeeper/transport/dispatch"
)

// warnInterval limits how often a failing hook is logged.
const warnInterval = time.Minute

// monitor keeps the counters and the latest attempts of a hook.
type monitor struct {
	log      *slog.Logger
	attempts dispatch.AttemptLog

	mu       sync.Mutex
	status   dispatch.RuleStatus
	warnedAt time.Time
}

func (m *monitor) record(a dispatch.Attempt, err error) {
	m.attempts.Add(a)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status.Attempts++
	if m.status.Failing = err != nil; err == nil {
		m.status.Sent++
		return
	}
	m.status.CountFailure(a.Time, err)
	if time.Since(m.warnedAt) >= warnInterval {
		m.warnedAt = time.Now()
		m.log.Warn("before-publish hook failed; see innkeeper rules attempts", "err", err, "failures", m.status.Failures)
	}
}

func (m *monitor) snapshot() dispatch.RuleStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status
}
