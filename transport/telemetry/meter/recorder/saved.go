package recorder

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"innkeeper/transport/telemetry/meter"
	"innkeeper/transport/telemetry/meter/coverage"
	"innkeeper/transport/telemetry/meter/history"
)

// savedReports is an outbox of reports that outlasts a restart. The meter's baselines make it harmless to deliver one repeatedly. An app
// leaves a report when its counters are committed, or when a gap records that they cannot be.
type savedReports struct {
	r *Recorder

	mu        sync.Mutex
	clusterID string          // of the file that was loaded
	loaded    []savedReport   // from the previous boot
	added     []*meter.Report // for the next one
}

func (s *savedReports) path() string { return filepath.Join(s.r.c.DataDir, SavedFile) }

// load must be called before the other methods.
func (s *savedReports) load() {
	if s.r.c.DataDir == "" {
		return
	}
	file, err := os.ReadFile(s.path())
	if err == nil {
		s.clusterID, s.loaded, err = decodeSaved(file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.r.c.Logger.Warn("saved usage is unreadable; the last seconds before this node stopped may not be billed", "file", s.path(), "err", err)
	}
}

// deliver sends the loaded reports to the leader, and removes the file once they are settled.
func (s *savedReports) deliver() {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &s.r.c
	leader := c.Cluster.Leader()
	if len(s.loaded) == 0 || len(s.added) > 0 || leader == "" || c.ClusterID() == "" {
		return
	}
	s.dropForeign()
	s.loaded = s.unsettled(s.loaded)
	for _, report := range s.loaded {
		if self := c.Cluster.Self(); leader == self.Node {
			s.r.OnReport(self, report.Append(nil))
		} else {
			c.Cluster.SendReport(leader, report.Append(nil))
		}
	}
	if len(s.loaded) == 0 {
		_ = os.Remove(s.path()) // if it remains, the next boot delivers it again
	}
}

// dropForeign discards the reports from before a restore or a recovery, after which the baselines and ticks no longer match them.
func (s *savedReports) dropForeign() {
	if s.clusterID != s.r.c.ClusterID() {
		s.loaded = nil
	}
}

// unsettled removes the apps whose counters are committed, and the reports that need neither a delivery nor a gap.
func (s *savedReports) unsettled(reports []savedReport) []savedReport {
	return slices.DeleteFunc(reports, func(report savedReport) bool {
		report.Apps = slices.DeleteFunc(report.Apps, func(app meter.App) bool { return s.r.Uncommitted(report.Of, app) == meter.Counters{} })
		return len(report.Apps) == 0 || report.Tick == 0 || report.Confirmed && report.Expired(s.r.Watermark())
	})
}

// refusal has the apps of a saved report that no leader will count.
type refusal struct {
	savedReport
	apps        map[string]bool
	withTraffic []string // those whose bills lack something
}

// recordDropped replaces the usage that no leader will count with gaps.
func (s *savedReports) recordDropped(ctx context.Context) error {
	for _, refused := range s.refusals() {
		if len(refused.withTraffic) > 0 {
			if err := coverage.RecordDropped(ctx, s.r.c.Log, refused.period(), refused.withTraffic, s.r.Watermark()); err != nil {
				return err
			}
			s.r.c.Logger.Warn("saved usage has expired, or its apps have changed owners; their reports are marked as incomplete",
				"until", time.UnixMilli(refused.SavedMs).UTC(), "apps", len(refused.withTraffic), "example", refused.withTraffic[0])
		}
		s.mu.Lock()
		refused.Apps = slices.DeleteFunc(refused.Apps, func(app meter.App) bool { return refused.apps[app.ID] })
		s.mu.Unlock()
	}
	return nil
}

// refusals considers only the changes of owners before the watermark, because all usage that a leader counted before them is committed.
func (s *savedReports) refusals() (list []refusal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &s.r.c
	if len(s.loaded) == 0 || c.Cluster.Leader() == "" || s.clusterID != c.ClusterID() {
		return nil
	}
	w := s.r.Watermark()
	if c.Attributions != nil {
		c.Attributions.Book.Sync()
	}
	for _, report := range s.loaded {
		expired := report.Expired(w)
		if expired && report.Confirmed {
			continue
		}
		refused := refusal{savedReport: report, apps: map[string]bool{}}
		for _, app := range report.Apps {
			if !expired && !c.ownerChanged(app.ID, meter.Period{FromMs: report.SavedMs, ToMs: w.FinalMs}) {
				continue
			}
			refused.apps[app.ID] = true
			if missing := s.r.Uncommitted(report.Of, app); missing.Traffic() > 0 {
				refused.withTraffic = append(refused.withTraffic, app.ID)
			}
		}
		list = append(list, refused)
	}
	return list
}

// add takes reports that name their boots. It ends the deliveries.
func (s *savedReports) add(reports []*meter.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.added = append(s.added, reports...)
}

// write replaces the file with the latest report of each boot, including those that the previous boot has left.
func (s *savedReports) write(confirmed bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropForeign()
	latest := meter.NewBoard()
	for _, report := range s.added {
		latest.Take(report.Of, report)
	}
	reports := slices.Clone(s.loaded)
	for _, report := range latest.LastReports() {
		reports = withLatest(reports, newSavedReport(report, s.r.Watermark(), s.r.c.Clock.Earliest().UnixMilli(), confirmed))
	}
	reports = s.unsettled(reports)
	if len(reports) == 0 {
		return os.RemoveAll(s.path())
	}
	return history.ReplaceFile(s.path(), s.path()+".tmp", encodeSaved(s.r.c.ClusterID(), reports))
}
