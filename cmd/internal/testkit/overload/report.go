package overload

import (
	"fmt"
	"slices"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

// Report is what a run observed.
type Report struct {
	Duration time.Duration

	// Of LoudApp.
	AckedBytes     int // within Duration
	DeliveredBytes int
	Reads          int
	Rejected       int // publishes and reads, with a retryable error
	Gaps           int // that subscribers were told of

	ended       time.Time // of Duration
	crashed     bool
	problems    []string
	quiet       []quietMessage
	loudAcked   uint64 // messages of the first publisher
	subscribers []subscription
}

type quietMessage struct {
	sent      time.Time
	latencies []time.Duration // by node; 0 until it has been delivered there
	acked     bool
	due, kept bool // in the history: it was acknowledged before that was read, and it was found
}

type subscription struct {
	last   uint64 // number of the latest message
	warned bool   // of a gap since then
}

// crashMargin is how long before a crash a message must have been sent for its latency to count.
const crashMargin = time.Second

// timed reports whether a message has to be delivered everywhere in time.
func (r *Report) timed(m quietMessage) bool { return !r.crashed || r.ended.Sub(m.sent) > crashMargin }

func (r *Report) undelivered() (n int) {
	for _, m := range r.quiet {
		if r.timed(m) && slices.Contains(m.latencies, 0) {
			n++
		}
	}
	return n
}

// behind reports whether a loud subscriber lacks the latest messages without knowing it.
func (r *Report) behind() bool {
	return !r.crashed && slices.ContainsFunc(r.subscribers, func(s subscription) bool { return s.last < r.loudAcked && !s.warned })
}

func (r *Report) settled() bool { return r.undelivered() == 0 && !r.behind() }

// Latency returns a quantile of QuietApp's publish-to-delivery latency.
func (r *Report) Latency(quantile float64) time.Duration {
	var all []time.Duration
	for _, m := range r.quiet {
		if r.timed(m) {
			all = append(all, m.latencies...)
		}
	}
	if slices.Sort(all); len(all) == 0 {
		return 0
	}
	return all[int(quantile*float64(len(all)-1))].Round(time.Millisecond)
}

// Throughput returns the bytes per second that were acknowledged to LoudApp.
func (r *Report) Throughput() float64 { return float64(r.AckedBytes) / r.Duration.Seconds() }

func (r *Report) String() string {
	return fmt.Sprintf("quiet app: latency p50 %v, p99 %v, max %v; loud app: %.1f Mbit/s acknowledged, %.1f MB delivered, %d gaps, %d reads, %d rejections",
		r.Latency(0.5), r.Latency(0.99), r.Latency(1), r.Throughput()*8/1e6, float64(r.DeliveredBytes)/1e6, r.Gaps, r.Reads, r.Rejected)
}

// Limits are the parts of G12 that depend on the network.
type Limits struct {
	P99        time.Duration // of QuietApp's latency
	Throughput float64       // the least for LoudApp, in bytes per second
}

// Check returns the violations of G12.
func (r *Report) Check(limits Limits) (found []checker.Violation) {
	problems := slices.Compact(slices.Sorted(slices.Values(r.problems)))
	add := func(violated bool, format string, args ...any) {
		if violated {
			problems = append(problems, fmt.Sprintf(format, args...))
		}
	}
	acked, lost := 0, 0
	for _, m := range r.quiet {
		if m.due {
			acked++
		}
		if m.due && !m.kept {
			lost++
		}
	}
	add(acked == 0, "no quiet message was acknowledged")
	add(lost > 0, "%d of %d acknowledged quiet messages are lost", lost, acked)
	add(r.undelivered() > 0, "%d quiet messages were not delivered everywhere", r.undelivered())
	add(r.Latency(0.99) > limits.P99, "the quiet app's p99 latency is %v, above %v", r.Latency(0.99), limits.P99)
	add(r.AckedBytes+r.Reads == 0, "the loud app was not served at all")
	add(r.Throughput() < limits.Throughput, "the loud app got %.0f bytes per second, below %.0f", r.Throughput(), limits.Throughput)
	add(r.behind(), "a loud subscriber missed the last messages without a notice")
	for _, what := range problems {
		found = append(found, checker.Violation{Promise: "G12", What: what})
	}
	return found
}
