package wakeup

import "testing"

func TestSignalsAreKeptAndMerged(t *testing.T) {
	s := New()
	s.Raise()
	s.Raise()
	if len(s) != 1 {
		t.Errorf("%d signals are pending, want 1", len(s))
	}
}
