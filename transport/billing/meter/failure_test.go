package meter

import (
	"slices"
	"testing"
)

// A node restarts at 20 s, follows for a while, and then leads. Another node has seen one failure before that restart, and one after it.
func TestBoardLearnsOfTheFailuresBeforeItsStart(t *testing.T) {
	before, after := Period{15_000, 19_000}, Period{25_000, 29_000}
	report, err := DecodeReport((&Report{N: 1, Tick: 1, Failures: []Period{before, after}}).Append(nil))
	if err != nil {
		t.Fatal(err)
	}
	b := NewBoard()
	b.Watching(20_000, nil)
	b.Watching(30_000, nil)
	b.Take("witness", report)
	if got := Union(b.EarlierFailures()); !slices.Equal(got, []Period{before}) {
		t.Errorf("the failures are %v", got)
	}
}
