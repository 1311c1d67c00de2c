package recorder

import (
	"bytes"
	"cmp"
	"compress/gzip"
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
	"innkeeper/transport/telemetry/meter/history"
)

// SavedFile is the file in a data directory with the reports that were not committed when the node stopped.
const SavedFile = "pending-usage"

// maxSavedBytes bounds the uncompressed content of that file.
const maxSavedBytes = 1 << 30

// savedReports is an outbox of reports that outlasts a restart. The meter's baselines make it harmless to deliver one repeatedly.
type savedReports struct {
	r *Recorder

	mu        sync.Mutex
	clusterID string          // of the file that was loaded
	loaded    []*meter.Report // from the previous boot
	added     []*meter.Report // for the next one
}

// savedFormat is the content of SavedFile, which is compressed JSON.
type savedFormat struct {
	ClusterID string   `json:"cluster"`
	Reports   [][]byte `json:"reports"`
}

func encodeSaved(clusterID string, reports []*meter.Report) []byte {
	content := savedFormat{ClusterID: clusterID}
	for _, report := range reports {
		content.Reports = append(content.Reports, report.Append(nil))
	}
	var file bytes.Buffer
	w := gzip.NewWriter(&file)
	_ = json.NewEncoder(w).Encode(content) // plain data, and a buffer does not fail
	_ = w.Close()
	return file.Bytes()
}

func decodeSaved(file []byte) (clusterID string, reports []*meter.Report, err error) {
	r, err := gzip.NewReader(bytes.NewReader(file))
	if err != nil {
		return "", nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, maxSavedBytes)) // it verifies the checksum
	if err != nil {
		return "", nil, err
	}
	var content savedFormat
	if err := json.Unmarshal(text, &content); err != nil {
		return "", nil, err
	}
	for _, encoded := range content.Reports {
		report, err := meter.DecodeReport(encoded)
		if err != nil {
			return "", nil, err
		}
		reports = append(reports, report)
	}
	return content.ClusterID, reports, nil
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
	s.warnOfExpiry()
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

func (s *savedReports) warnOfExpiry() {
	watermark := s.r.Watermark()
	if i := slices.IndexFunc(s.loaded, func(report *meter.Report) bool { return report.Expired(watermark) }); i >= 0 {
		s.r.c.Logger.Warn("saved usage has expired; the last seconds before this node stopped are billed only if another node had them",
			"stopped", time.UnixMilli(s.loaded[i].SavedMs).UTC())
	}
}

// dropForeign discards the reports from before a restore or a recovery, after which the baselines and ticks no longer match them.
func (s *savedReports) dropForeign() {
	if s.clusterID != s.r.c.ClusterID() {
		s.loaded = nil
	}
}

func (s *savedReports) uncommitted(reports []*meter.Report) []*meter.Report {
	return slices.DeleteFunc(reports, func(report *meter.Report) bool { return !s.r.Awaits(report) })
}

// add takes reports that name their boots. It ends the deliveries.
func (s *savedReports) add(reports []*meter.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.added = append(s.added, reports...)
}

// write replaces the file with the latest report of each boot, including those that the previous boot has left.
func (s *savedReports) write() error {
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
	return history.ReplaceFile(s.path(), s.path()+".tmp", encodeSaved(s.r.c.ClusterID(), reports))
}
