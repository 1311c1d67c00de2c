package sim

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A report shows the nodes' logs from this long before a violation until this long after it. The first covers a lease, an election and
// the vacate delay, in which most causes lie.
const (
	logBefore = 30 * time.Second
	logAfter  = 5 * time.Second
)

// failureNote starts the note that Sim.violate adds to the history.
const failureNote = "FAILURE: "

// logRecorder keeps the nodes' logs for the report, because a seed may not fail again when it is repeated with logging.
type logRecorder struct{ rec *Recorder }

func (l logRecorder) Write(line []byte) (int, error) {
	l.rec.record(func(h *History) { h.NodeLog = append(h.NodeLog, line...) })
	return len(line), nil
}

// clockText matches what the function clock returns.
var clockText = regexp.MustCompile(`\b\d\d:\d\d:\d\d\.\d\d\d\b`)

// violationTimes returns the times of a violation: those that its text names, that of its event, and that at which it was noted.
func violationTimes(h *History, v Violation) (times []time.Time) {
	day := h.Began.UTC().Format(time.DateOnly)
	for _, text := range clockText.FindAllString(v.What, -1) {
		if t, err := time.Parse(time.DateTime, day+" "+text); err == nil {
			times = append(times, t)
		}
	}
	for _, e := range h.Log() {
		if v.Seq != 0 && e.Seq == v.Seq {
			times = append(times, at(e))
		}
	}
	for _, n := range h.Notes {
		if n.Text == failureNote+v.What {
			times = append(times, n.At)
		}
	}
	return times
}

// reportNodeLog prints the nodes' warnings and errors, and their other lines around the violations. If the time of a violation is
// unknown, it prints all lines.
func reportNodeLog(w io.Writer, h *History, violations []Violation) {
	var times []time.Time
	for _, v := range violations {
		own := violationTimes(h, v)
		if len(own) == 0 {
			times = nil
			break
		}
		times = append(times, own...)
	}
	omitted := 0
	fmt.Fprintln(w, "logs of the nodes:")
	for line := range bytes.Lines(h.NodeLog) {
		stamp, rest, _ := strings.Cut(strings.TrimPrefix(string(line), "time="), " ")
		logged, err := time.Parse(time.RFC3339, stamp)
		near := func(t time.Time) bool { return logged.After(t.Add(-logBefore)) && logged.Before(t.Add(logAfter)) }
		if err == nil && len(times) > 0 && strings.HasPrefix(rest, "level=INFO") && !slices.ContainsFunc(times, near) {
			omitted++
			continue
		}
		w.Write(line)
	}
	if omitted > 0 {
		fmt.Fprintf(w, "(%d informational lines are omitted, which are not within %v before or %v after a violation)\n", omitted, logBefore, logAfter)
	}
}
