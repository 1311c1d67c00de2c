package main

import (
	"strings"
	"testing"
	"time"
)

func TestWatchdog(t *testing.T) {
	for _, c := range []struct {
		name      string
		perSample time.Duration // CPU time
		busy      bool
		want      string
	}{
		{"starved by other processes", time.Millisecond, true, ""},
		{"slow but progressing", 50 * time.Millisecond, false, ""},
		{"endless loop", time.Second, true, "CPU time"},
		{"deadlock", time.Millisecond, false, "blocked"},
	} {
		w, got := watchdog{budget: time.Minute, first: time.Hour, last: time.Hour}, ""
		for i := 1; i <= 1000 && got == ""; i++ {
			got = w.sample(time.Hour+time.Duration(i)*c.perSample, c.busy)
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
