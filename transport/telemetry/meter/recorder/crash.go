package recorder

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"innkeeper/cluster/protocol"
	"innkeeper/transport/telemetry/meter"
)

const (
	// markerFile exists in the data directory while a node runs. It lists the latest boots since it was created, as JSON.
	markerFile = "usage-open"
	// maxMarkedBoots bounds that list.
	maxMarkedBoots = 16
	// joiningMs is how long a boot may take to become a member.
	joiningMs = 60_000
	// markerReports is how many reports tell a leader of an inherited marker.
	markerReports = 3
)

type markedBoot struct {
	ID        string `json:"id"`
	StartedMs int64  `json:"started_ms"`
}

// crashMarker is a dirty flag. It reveals a failure to a leader that has started since, and whose board therefore does not show it.
// A graceful stop removes the file, unless it knows of a failure that may not have a gap yet.
type crashMarker struct {
	c *Config

	mu        sync.Mutex
	inherited bool         // the previous boot has left the file, and no leader has learned that yet
	boots     []markedBoot // of that file; empty if it was unreadable
	witnessed bool         // another node owed its last report when this one stopped
	reports   int          // sent to leaders that have taken over
	led       bool         // a leader has taken over during this boot
}

func (m *crashMarker) path() string { return filepath.Join(m.c.DataDir, markerFile) }

func (m *crashMarker) create() {
	if m.c.DataDir == "" {
		return
	}
	var boots []markedBoot
	file, err := os.ReadFile(m.path())
	_ = json.Unmarshal(file, &boots) // a power failure can leave it empty
	m.mu.Lock()
	m.inherited, m.boots = err == nil, boots
	m.mu.Unlock()
	all := append(slices.Clip(boots), markedBoot{m.c.Cluster.Self().Boot, m.c.Clock.Now().UnixMilli()}) // Earliest is not known yet
	file, _ = json.Marshal(all[max(0, len(all)-maxMarkedBoots):]) // plain data
	if err := os.WriteFile(m.path(), file, 0o600); err != nil {
		m.c.Logger.Warn("cannot create a file; usage reports may not show a crash of this node", "err", err)
	}
}

func (m *crashMarker) setWitnessed(witnessed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.witnessed = witnessed
}

func (m *crashMarker) remove() {
	m.mu.Lock()
	needed := m.inherited || m.witnessed
	m.mu.Unlock()
	if m.c.DataDir != "" && !needed {
		_ = os.Remove(m.path()) // if it remains, the next boot at most records a needless gap
	}
}

// crashedSince reports whether a previous boot may have failed after a watermark. An earlier failure has its gap already. m.mu is held.
func (m *crashMarker) crashedSince(w meter.Watermark) bool {
	ran := func(b markedBoot) bool { return slices.Contains(w.Boots, b.ID) || b.StartedMs >= w.FinalMs-joiningMs }
	return m.inherited && (len(m.boots) == 0 || slices.ContainsFunc(m.boots, ran))
}

// follow is called for each report. It returns whether that report must tell another leader of a crash.
func (m *crashMarker) follow(w meter.Watermark) (crashed bool) {
	if w.Term != m.c.Cluster.Term() || m.c.Cluster.Leader() == "" || m.c.Cluster.IsLeader() {
		return false
	}
	leased := m.c.leased()
	m.mu.Lock()
	defer m.mu.Unlock()
	crashed = m.crashedSince(w)
	if leased {
		m.reports++
		m.led, m.inherited = true, m.inherited && m.reports < markerReports
	}
	return crashed
}

// recordGap is called when this node takes over. The time of a failure before its start is unknown, but that failure has prevented the next
// advance of the watermark.
func (m *crashMarker) recordGap(t *term) error {
	m.mu.Lock()
	first, crashed, starts := !m.led, m.crashedSince(t.watermark), m.startsSince(t.watermark, t.sinceMs)
	m.mu.Unlock()
	if fromMs := t.watermark.FinalMs; first && fromMs != 0 && m.c.Features.Active(protocol.SavedUsage) {
		t.unwatched = []meter.Period{{FromMs: fromMs, ToMs: min(t.sinceMs, meter.Minute.End(fromMs)+countedAfterMs)}}
		if !starts.Empty() {
			t.unwatched = append(t.unwatched, starts)
		}
	}
	if crashed {
		t.coverage.NoteFailures(t.unwatched)
		if err := t.coverage.Record(t.ctx); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.led, m.inherited = true, false
	return nil
}

// startsSince returns the time in which previous boots may have served clients after a downtime, before they could advance the watermark.
// m.mu is held.
func (m *crashMarker) startsSince(w meter.Watermark, nowMs int64) (p meter.Period) {
	for _, b := range m.boots {
		if m.inherited && b.StartedMs >= w.FinalMs && !slices.Contains(w.Boots, b.ID) {
			p = meter.Period{FromMs: cmp.Or(p.FromMs, b.StartedMs), ToMs: min(nowMs, b.StartedMs+joiningMs)}
		}
	}
	return p
}

// noteReportedFailures passes on the failures from before the term that only other nodes know of. Recorder.mu is held.
func (t *term) noteReportedFailures(board *meter.Board, nowMs int64) {
	if nowMs-t.sinceMs <= hearingMax.Milliseconds() && board.FailureReported(t.sinceMs) {
		t.coverage.NoteFailures(t.unwatched)
	}
}
