package crew

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

// Run is the time for which a worker ran a job.
type Run struct {
	Worker, Channel string
	Token           uint64
	Began, Ended    time.Time // Ended is zero while it runs
	Final           bool      // it was assigned as a final run
	Saved           bool      // it stopped for a vacated channel, or completed a final run, without a failure
	Refused         bool      // its final publish was fenced within its worker's lease
}

// Publish is an accepted publish of a job.
type Publish struct {
	Channel     string
	Token       uint64
	Sent, Acked time.Time
}

// Observed is what the workers did.
type Observed struct {
	Capacity       int
	FinalRuns      bool      // the workers take final runs
	Settled        bool      // the record ends after everything has come to rest
	Runs           []Run     // ordered by Began
	Publishes      []Publish // ordered by Acked
	Fenced, Faults int       // refused publishes, and faults of workers
	Problems       []string  // found while the workload ran
}

func (o *Observed) String() string {
	return fmt.Sprintf("%d worker faults, %d jobs with %d final runs, %d publishes of jobs accepted and %d fenced",
		o.Faults, len(o.Runs), o.CountFinal(), len(o.Publishes), o.Fenced)
}

// CountFinal returns the number of final runs.
func (o *Observed) CountFinal() (n int) {
	for _, r := range o.Runs {
		if r.Final {
			n++
		}
	}
	return n
}

// Running returns the jobs that have not ended, by channel.
func (o *Observed) Running() map[string]Run {
	running := map[string]Run{}
	for _, r := range o.Runs {
		if r.Ended.IsZero() {
			running[r.Channel] = r
		}
	}
	return running
}

// Check returns the violations of G13.
func (o *Observed) Check() (found []checker.Violation) {
	violate := func(channel, format string, args ...any) {
		found = append(found, checker.Violation{Promise: "G13", Channel: channel, What: fmt.Sprintf(format, args...)})
	}
	for _, problem := range o.Problems {
		violate("", "%s", problem)
	}
	last, active := map[string]Run{}, map[string][]Run{}
	for _, r := range o.Runs {
		over := func(earlier Run) bool { return !earlier.Ended.IsZero() && !earlier.Ended.After(r.Began) }
		if before, ok := last[r.Channel]; ok {
			// A worker that has missed its renewals restarts a job under the same token if its session has survived.
			if r.Token < before.Token || r.Token == before.Token && r.Worker != before.Worker {
				violate(r.Channel, "the fencing token does not increase: %+v follows %+v", r, before)
			}
			if !over(before) {
				violate(r.Channel, "two holders: %+v began before the end of %+v", r, before)
			}
		}
		if r.Refused {
			violate(r.Channel, "the final publish of %+v was refused before its assignment ended", r)
		}
		if r.Final && !o.FinalRuns {
			violate(r.Channel, "%+v is a final run that its worker did not ask for", r)
		}
		last[r.Channel] = r
		if active[r.Worker] = append(slices.DeleteFunc(active[r.Worker], over), r); len(active[r.Worker]) > o.Capacity {
			violate(r.Channel, "worker %s exceeds its capacity of %d", r.Worker, o.Capacity)
		}
	}
	for _, channel := range slices.Sorted(maps.Keys(last)) {
		if r := last[channel]; o.FinalRuns && o.Settled && !r.Ended.IsZero() && !r.Saved {
			violate(channel, "no final run follows %+v, which has not saved its work", r)
		}
	}
	highest := map[string][]Publish{} // per channel, the first accepted publish of each new highest token
	for _, p := range o.Publishes {
		list := highest[p.Channel]
		if len(list) == 0 || p.Token > list[len(list)-1].Token {
			highest[p.Channel] = append(list, p)
		} else if i := slices.IndexFunc(list, func(h Publish) bool { return h.Token > p.Token && h.Acked.Before(p.Sent) }); i >= 0 {
			violate(p.Channel, "a publish with token %d was accepted after one with token %d", p.Token, list[i].Token)
		}
	}
	return found
}
