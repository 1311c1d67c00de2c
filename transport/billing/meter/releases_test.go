package meter

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// lastRelease is the latest release with a recording.
var lastRelease = func() int {
	recordings, _ := filepath.Glob("testdata/releases/0.*.json")
	return len(recordings)
}()

func readRecording(t *testing.T, release int) (r recording) {
	text, err := os.ReadFile(fmt.Sprintf("testdata/releases/0.%d.json", release))
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil || len(r.Figures) == 0 {
		t.Fatalf("release 0.%d has %d figures: %v", release, len(r.Figures), err)
	}
	return r
}

func TestScriptsGiveTheRecordedRows(t *testing.T) {
	var got recording
	if err := json.Unmarshal(recordScripts(t, lastRelease), &got); err != nil {
		t.Fatal(err)
	}
	want := readRecording(t, lastRelease)
	if !slices.Equal(got.Figures, want.Figures) {
		t.Errorf("got  %q\nwant %q", got.Figures, want.Figures)
	}
	for level, digests := range got.Digests {
		if !slices.Equal(digests, want.Digests[level]) {
			t.Errorf("level %d: the scripts have the digests %s, want %s", level, digests, want.Digests[level])
		}
	}
}

// The rows of each release are read as they are, and again after a leader has rewritten the state in the newest format.
func TestUsageOfEveryReleaseExportsTheSameFigures(t *testing.T) {
	for release := 1; release <= lastRelease; release++ {
		r := readRecording(t, release)
		check := func() {
			if got := r.Log.figures(t, billedFigures); !slices.Equal(got, r.Figures) {
				t.Errorf("release 0.%d:\ngot  %q\nwant %q", release, got, r.Figures)
			}
			for u := range numUnits {
				for _, start := range []int64{u.Start(scriptMidnight - 1), scriptMidnight} {
					sums, err := NewArchive(r.Log).Sums(t.Context(), scriptSeries, Period{start, u.End(start)}, maxMs)
					for _, series := range scriptSeries {
						if line := fmt.Sprint(series, " ", u.ID(start), " ", billedFigures(sums[series])); err != nil || !slices.Contains(r.Figures, line) {
							t.Errorf("release 0.%d did not record %s (%v)", release, line, err)
						}
					}
				}
			}
		}
		check()
		s := &script{t: t, log: r.Log, term: 100}
		s.lead()
		s.commit(s.meter.Due(maxMs, true))
		compactScript(t, r.Log)
		check()
	}
}
