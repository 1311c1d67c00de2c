package crew

import (
	"fmt"
	"slices"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

// Run is the time for which a worker ran a job.
type Run struct {
	Worker, Channel string
	Token           uint64
	Began, Ended    time.Time // Ended is zero while it runs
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
	Runs           []Run     // ordered by Began
	Publishes      []Publish // ordered by Acked
	Fenced, Faults int       // refused publishes, and faults of workers
	Problems       []string  // found while the workload ran
}

func (o *Observed) String() string {
	return fmt.Sprintf("%d worker faults, %d jobs, %d publishes of jobs accepted and %d fenced", o.Faults, len(o.Runs), len(o.Publishes), o.Fenced)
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
		last[r.Channel] = r
		if active[r.Worker] = append(slices.DeleteFunc(active[r.Worker], over), r); len(active[r.Worker]) > o.Capacity {
			violate(r.Channel, "worker %s exceeds its capacity of %d", r.Worker, o.Capacity)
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
