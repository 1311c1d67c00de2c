package sim

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestReportShowsTheLogsAroundAViolation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rec Recorder
		log, began := slog.New(slog.NewTextHandler(logRecorder{&rec}, nil)), time.Now()
		log.Info("early")
		log.Warn("suspicious")
		time.Sleep(time.Minute)
		log.Info("cause")
		time.Sleep(10 * time.Second)
		violated := time.Now()
		time.Sleep(time.Minute)
		log.Info("late")
		h := rec.History()
		h.Began, h.Notes = began, []Note{{violated, failureNote + "noted"}}

		for what, want := range map[string]string{
			"vacated at " + clock(violated): "suspicious cause",
			"noted":                         "suspicious cause",
			"at an unknown time":            "early suspicious cause late",
		} {
			var report strings.Builder
			Report(&report, 1, nil, h, []Violation{{Promise: "G3", What: what}})
			var shown []string
			for line := range strings.Lines(report.String()) {
				if _, message, ok := strings.Cut(line, "msg="); ok {
					shown = append(shown, strings.TrimSpace(message))
				}
			}
			if got := strings.Join(shown, " "); got != want {
				t.Errorf("for a violation %q, the report shows %q, want %q", what, got, want)
			}
		}
	})
}

func TestCommandRepeatsTheCase(t *testing.T) {
	c := Case{Seed: 17, Nodes: 6, Regions: 3, Gateways: 2, Minutes: 1.75, NodeFaults: []NodeFault{LoseZone}, Without: []int{0, 2}, Idle: []int{1}}
	const want = "scripts/simulate --seed 17 --nodes 6 --minutes 1.75 --regions 3 --gateways 2 --node-faults lose-zone --without=0,2 --idle=1 --repeat 100"
	if got := c.Command(); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
