// Package dispatchtest holds what the tests of both delivery engines share.
package dispatchtest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
)

// Golden compares got with a file in testdata, which -update rewrites.
func Golden(t *testing.T, name string, got []byte) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, append(got, '\n'), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(bytes.TrimSuffix(want, []byte("\n")), got) {
		t.Errorf("%s:\n got %s\nwant %s", name, got, want)
	}
}

var update = flag.Bool("update", false, "write the golden files")

// MemoryTarget keeps the records that it accepts, and rejects those of the channel "bad".
type MemoryTarget struct {
	mu       sync.Mutex
	records  []target.Record
	rejected int
}

func (m *MemoryTarget) Send(_ context.Context, batch []target.Record) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(batch, func(r target.Record) bool { return r.Channel == "bad" }); i >= 0 {
		m.rejected++
		return &target.Error{Class: target.Refused, Stage: target.Response, Code: "22021", Record: &batch[i], Err: errors.New("invalid byte")}
	}
	m.records = append(m.records, batch...)
	return nil
}

func (m *MemoryTarget) Close() error { return nil }

// Rule returns a rule that delivers to m.
func (m *MemoryTarget) Rule(source string, format dispatch.Format) dispatch.Rule {
	kind := &target.Kind{Open: func(target.Config) (target.Target, error) { return m, nil }}
	return dispatch.Rule{ID: "r", App: "demo", Source: source, Format: format, URL: "memory://", Kind: kind}
}

// Records returns the accepted records.
func (m *MemoryTarget) Records() []target.Record {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.records)
}

// Rejections returns how many batches were rejected.
func (m *MemoryTarget) Rejections() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rejected
}

// Request is one request to a webhook.
type Request struct {
	ContentType string
	Body        []byte
}

// CheckSources delivers one event of each source in each format that supports it, and compares the results with testdata/sources.txt. That
// file shows each as a record for a queue and, for the formats that support all sources, as a webhook. produce causes one event on the channel
// "c" and returns when the rule has delivered it.
func CheckSources(t *testing.T, sources []string, produce func(*testing.T, dispatch.Rule) []Request) {
	var out []string
	for _, format := range []dispatch.Format{dispatch.Innkeeper, dispatch.CloudEvents, dispatch.Centrifugo, dispatch.Ably} {
		for _, source := range sources {
			if !format.Supports(source) {
				continue
			}
			synctest.Test(t, func(t *testing.T) {
				queue := &MemoryTarget{}
				produce(t, queue.Rule(source, format))
				records := queue.Records()
				if len(records) != 1 || !json.Valid(records[0].Body) || records[0].Source != source {
					t.Fatalf("%s as %s: the target received %+v", source, format, records)
				}
				r := records[0]
				out = append(out, fmt.Sprintf("%s %s record id=%s channel=%s type=%s seq=%d %s\n%s", format, source, r.ID, r.Channel, r.Type, r.Seq, r.ContentType, r.Body))
				if format == dispatch.Centrifugo || format == dispatch.Ably {
					return
				}
				for _, q := range produce(t, dispatch.Rule{ID: "r", App: "demo", Source: source, Format: format, URL: "http://sink.test/"}) {
					out = append(out, fmt.Sprintf("%s %s webhook %s\n%s", format, source, q.ContentType, q.Body))
				}
			})
		}
	}
	Golden(t, "sources.txt", []byte(strings.Join(out, "\n")))
}

// CheckSample checks that a probe delivers exactly one sample event to m.
func CheckSample(t *testing.T, probe *dispatch.Probe, m *MemoryTarget) {
	t.Helper()
	a, records := probe.Test(t.Context()), m.Records()
	if !a.Accepted || !a.Test || len(records) != 1 || records[0].Seq != 0 || !json.Valid(records[0].Body) || len(probe.Attempts.List()) != 1 {
		t.Errorf("%s: attempt %+v, records %+v", probe.Rule.Source, a, records)
	}
}
