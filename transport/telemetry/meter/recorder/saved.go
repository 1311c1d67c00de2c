package recorder

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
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

// SavedFile is the file in a data directory with the reports that were not committed when the node stopped.
const SavedFile = "pending-usage"

// maxSavedBytes bounds the uncompressed content of that file.
const maxSavedBytes = 1 << 30

// savedReports is an outbox of reports that outlasts a restart. The meter's baselines make it harmless to deliver one repeatedly.
type savedReports struct {
	r *Recorder

	mu     sync.Mutex
	header savedHeader     // of the file that was loaded
	loaded []*meter.Report // from the previous boot
	added  []*meter.Report // for the next one
}

// savedHeader describes the reports in SavedFile.
type savedHeader struct {
	ClusterID string `json:"cluster"`
	// Unconfirmed has the time before each stop whose usage no leader has confirmed. Each ends at the SavedMs of that stop's reports.
	Unconfirmed []meter.Period `json:"unconfirmed,omitempty"`
}

// savedFormat is the content of SavedFile, which is compressed JSON.
type savedFormat struct {
	savedHeader
	Reports [][]byte `json:"reports"`
}

// unconfirmedOf returns the entries of Unconfirmed to which some reports belong.
func (h savedHeader) unconfirmedOf(reports []*meter.Report) []meter.Period {
	return slices.DeleteFunc(slices.Clone(h.Unconfirmed), func(p meter.Period) bool {
		return !slices.ContainsFunc(reports, func(r *meter.Report) bool { return r.SavedMs == p.ToMs })
	})
}

func encodeSaved(header savedHeader, reports []*meter.Report) []byte {
	content := savedFormat{savedHeader: header}
	for _, report := range reports {
		content.Reports = append(content.Reports, report.Append(nil))
	}
	var file bytes.Buffer
	w := gzip.NewWriter(&file)
	_ = json.NewEncoder(w).Encode(content) // plain data, and a buffer does not fail
	_ = w.Close()
	return file.Bytes()
}

func decodeSaved(file []byte) (header savedHeader, reports []*meter.Report, err error) {
	r, err := gzip.NewReader(bytes.NewReader(file))
	if err != nil {
		return savedHeader{}, nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, maxSavedBytes)) // it verifies the checksum
	if err != nil {
		return savedHeader{}, nil, err
	}
	var content savedFormat
	if err := json.Unmarshal(text, &content); err != nil {
		return savedHeader{}, nil, err
	}
	for _, encoded := range content.Reports {
		report, err := meter.DecodeReport(encoded)
		if err != nil {
			return savedHeader{}, nil, err
		}
		reports = append(reports, report)
	}
	return content.savedHeader, reports, nil
}

func (s *savedReports) path() string { return filepath.Join(s.r.c.DataDir, SavedFile) }

// load must be called before the other methods.
func (s *savedReports) load() {
	if s.r.c.DataDir == "" {
		return
	}
	file, err := os.ReadFile(s.path())
	if err == nil {
		s.header, s.loaded, err = decodeSaved(file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.r.c.Logger.Warn("saved usage is unreadable; the last seconds before this node stopped may not be billed", "file", s.path(), "err", err)
	}
}

// deliver sends the loaded reports to the leader, and removes the file once they are committed.
func (s *savedReports) deliver() {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &s.r.c
	leader := c.Cluster.Leader()
	if len(s.loaded) == 0 || len(s.added) > 0 || leader == "" || c.ClusterID() == "" {
		return
	}
	s.dropForeign()
	s.loaded = s.uncommitted(s.loaded)
	for _, report := range s.loaded {
		if self := c.Cluster.Self(); leader == self.Node {
			s.r.OnReport(self, report.Append(nil))
		} else {
			c.Cluster.SendReport(leader, report.Append(nil))
		}
	}
	if len(s.loaded) == 0 {
		_ = os.Remove(s.path()) // if it remains, the next boot reaches the same result
	}
}

// recordDropped commits a gap for each unconfirmed stop whose reports have expired. The next delivery then discards them.
func (s *savedReports) recordDropped(ctx context.Context) error {
	for _, p := range s.expiredStops() {
		if err := coverage.RecordDropped(ctx, s.r.c.Log, p, s.r.Watermark()); err != nil {
			return err
		}
		s.r.c.Logger.Warn("saved usage has expired; reports mark the time before this node stopped as incomplete", "stopped", time.UnixMilli(p.ToMs).UTC())
		s.mu.Lock()
		s.header.Unconfirmed = slices.DeleteFunc(s.header.Unconfirmed, func(other meter.Period) bool { return other == p })
		s.mu.Unlock()
	}
	return nil
}

func (s *savedReports) expiredStops() []meter.Period {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := &s.r.c; len(s.loaded) == 0 || c.Cluster.Leader() == "" || s.header.ClusterID != c.ClusterID() {
		return nil
	}
	watermark := s.r.Watermark()
	return s.header.unconfirmedOf(slices.DeleteFunc(slices.Clone(s.loaded), func(r *meter.Report) bool { return !r.Expired(watermark) }))
}

// dropForeign discards the reports from before a restore or a recovery, after which the baselines and ticks no longer match them.
func (s *savedReports) dropForeign() {
	if s.header.ClusterID != s.r.c.ClusterID() {
		s.loaded = nil
	}
}

// uncommitted keeps the expired reports of an unconfirmed stop for recordDropped.
func (s *savedReports) uncommitted(reports []*meter.Report) []*meter.Report {
	return slices.DeleteFunc(reports, func(report *meter.Report) bool {
		if s.r.Awaits(report) {
			return false
		}
		return !report.Expired(s.r.Watermark()) || len(s.header.unconfirmedOf([]*meter.Report{report})) == 0
	})
}

// add takes reports that name their boots. It ends the deliveries.
func (s *savedReports) add(reports []*meter.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.added = append(s.added, reports...)
}

// write replaces the file with the latest report of each boot, including those that the previous boot has left. confirmed means that a
// leader has committed the usage of all members during this stop.
func (s *savedReports) write(confirmed bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropForeign()
	latest, nowMs := meter.NewBoard(), s.r.c.Clock.Earliest().UnixMilli()
	for _, report := range slices.Concat(s.loaded, s.added) {
		report.SavedMs = cmp.Or(report.SavedMs, nowMs)
		latest.Take(report.Of, report)
	}
	reports := s.uncommitted(latest.LastReports())
	if len(reports) == 0 {
		return os.RemoveAll(s.path())
	}
	if !confirmed {
		// The quorum may have ended long before the stop.
		fromMs := cmp.Or(s.r.Watermark().FinalMs, meter.Minute.Start(nowMs-countedAfterMs))
		s.header.Unconfirmed = append(s.header.Unconfirmed, meter.Period{FromMs: min(fromMs, nowMs-1), ToMs: nowMs})
	}
	header := savedHeader{s.r.c.ClusterID(), s.header.unconfirmedOf(reports)}
	return history.ReplaceFile(s.path(), s.path()+".tmp", encodeSaved(header, reports))
}
