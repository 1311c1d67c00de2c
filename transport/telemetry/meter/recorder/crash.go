package recorder

import (
	"os"
	"path/filepath"
	"sync/atomic"

	"innkeeper/cluster/protocol"
	"innkeeper/transport/telemetry/meter"
)

// markerFile is an empty file that exists in the data directory while a node runs.
const markerFile = "usage-open"

// crashMarker is a dirty flag. It reveals a failure to a leader that has started since, and whose board therefore does not show it.
// A graceful stop removes the file, unless it knows of a failure that may not have a gap yet.
type crashMarker struct {
	c         *Config
	inherited atomic.Bool // the previous boot has left the file, and no leader has taken over since
	witnessed atomic.Bool // another node owed its last report when this one stopped
}

func (m *crashMarker) path() string { return filepath.Join(m.c.DataDir, markerFile) }

func (m *crashMarker) create() {
	if m.c.DataDir == "" {
		return
	}
	_, err := os.Stat(m.path())
	m.inherited.Store(err == nil)
	if err := os.WriteFile(m.path(), nil, 0o600); err != nil {
		m.c.Logger.Warn("cannot create a file; usage reports may not show a crash of this node", "err", err)
	}
}

func (m *crashMarker) remove() {
	if m.c.DataDir != "" && !m.inherited.Load() && !m.witnessed.Load() {
		_ = os.Remove(m.path()) // if it remains, the next boot at most records a needless gap
	}
}

// follow leaves the gap to another leader that has taken over. That leader has seen the failure, or has its own file.
func (m *crashMarker) follow(w meter.Watermark) {
	if m.inherited.Load() && m.c.leased() && w.Term == m.c.Cluster.Term() && !m.c.Cluster.IsLeader() {
		m.inherited.Store(false)
	}
}

// recordGap is called when this node takes over. The time of the failure is unknown, but it has prevented the next advance of the watermark.
func (m *crashMarker) recordGap(t *term) error {
	if fromMs := t.watermark.FinalMs; m.inherited.Load() && fromMs != 0 && m.c.Features.Active(protocol.SavedUsage) {
		toMs := min(t.sinceMs, meter.Minute.End(fromMs)+countedAfterMs)
		t.coverage.NoteFailures([]meter.Period{{FromMs: fromMs, ToMs: toMs}})
		if err := t.coverage.Record(t.ctx); err != nil {
			return err
		}
	}
	m.inherited.Store(false)
	return nil
}
