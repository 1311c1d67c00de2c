package recorder

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"io"
	"slices"

	"innkeeper/transport/billing/meter"
)

// SavedFile is the file in a data directory with the reports that were not committed when the node stopped.
const SavedFile = "pending-usage"

// maxSavedBytes bounds the uncompressed content of that file.
const maxSavedBytes = 1 << 30

// savedReport is the last report of one boot.
type savedReport struct {
	*meter.Report
	savedState
}

// savedState is what the node knew about a report when it stopped.
type savedState struct {
	// FromMs is the time before which all usage was committed.
	FromMs int64 `json:"from_ms"`
	// Confirmed means that a leader committed the usage of all members during the stop.
	Confirmed bool `json:"confirmed,omitempty"`
}

// period returns the time of the usage that may not be committed.
func (s savedReport) period() meter.Period { return meter.Period{FromMs: s.FromMs, ToMs: s.SavedMs} }

// newSavedReport dates a report by its last traffic, because the quorum may have ended long before the stop.
func newSavedReport(r *meter.Report, finalMs, nowMs int64, confirmed bool) savedReport {
	if r.SavedMs == 0 { // otherwise another node has saved and delivered it
		r.SavedMs = min(nowMs, cmp.Or(max(r.TrafficMs, finalMs), nowMs))
	}
	fromMs := finalMs
	if fromMs == 0 || fromMs >= r.SavedMs {
		fromMs = meter.Minute.Start(r.SavedMs - countedAfterMs)
	}
	return savedReport{r, savedState{fromMs, confirmed}}
}

// withLatest adds a report to a list that has one for each boot.
func withLatest(list []savedReport, next savedReport) []savedReport {
	i := slices.IndexFunc(list, func(s savedReport) bool { return s.Of == next.Of })
	if i < 0 {
		return append(list, next)
	}
	if next.N > list[i].N {
		next.FromMs = min(next.FromMs, list[i].FromMs)
		list[i] = next
	}
	return list
}

// savedFormat is the content of SavedFile, which is compressed JSON.
type savedFormat struct {
	ClusterID string          `json:"cluster"`
	Reports   []encodedReport `json:"reports"`
}

type encodedReport struct {
	savedState
	Report []byte `json:"report"`
}

func encodeSaved(clusterID string, reports []savedReport) []byte {
	content := savedFormat{ClusterID: clusterID}
	for _, s := range reports {
		content.Reports = append(content.Reports, encodedReport{s.savedState, s.Append(nil)})
	}
	var file bytes.Buffer
	w := gzip.NewWriter(&file)
	_ = json.NewEncoder(w).Encode(content) // plain data, and a buffer does not fail
	_ = w.Close()
	return file.Bytes()
}

func decodeSaved(file []byte) (clusterID string, reports []savedReport, err error) {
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
		report, err := meter.DecodeReport(encoded.Report)
		if err != nil {
			return "", nil, err
		}
		reports = append(reports, savedReport{report, encoded.savedState})
	}
	return content.ClusterID, reports, nil
}
