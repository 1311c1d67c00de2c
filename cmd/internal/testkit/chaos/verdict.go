package main

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

// verdict has the checkers look at all that was received, and at what the witness saw of the channels that begin with prefix. log is
// all that took place.
func verdict(ctx context.Context, procs []*proc, recv *receiver, w *witness, beat *pulse, prefix string, outages []checker.Outage) (broken []string, log []checker.Event, err error) {
	all := func(checker.Event) bool { return true }
	var received []checker.Event
	if !poll(ctx, time.Minute, func() bool {
		log, err = pull(procs[0])
		received = recv.events() // together with the log, because other channels may still be vacated
		return err == nil && len(checker.Complete(received, log, all)) == 0
	}) && err != nil {
		return nil, nil, err
	}
	h := &checker.History{
		App: "demo", Outages: outages, Attachments: w.attachments(), Delay: delayOf, End: time.Now(),
		Log:  slices.DeleteFunc(slices.Clone(log), func(e checker.Event) bool { return !strings.HasPrefix(e.Channel, prefix) }),
		Late: func(t time.Time) time.Duration { return 2 * beat.worst(t.Add(-2*vacateDelay), t.Add(time.Second)) },
	}
	counts := map[string]map[string]int{}
	for _, p := range procs {
		if counts[p.Name], err = p.counts(); err != nil {
			return nil, nil, err
		}
		maps.DeleteFunc(counts[p.Name], func(name string, _ int) bool { return !strings.HasPrefix(name, prefix) })
	}
	for _, v := range slices.Concat(checker.Check(received), checker.Complete(received, log, all), checker.Judge(h), checker.Counts(h, counts)) {
		broken = append(broken, v.String())
	}
	return broken, log, nil
}

// awaitDepartures waits until the channels with a prefix that no client holds are vacated, or until G2 requires that they are. The reconnect
// grace can begin well after a failover: it also applies to a client that hangs up after the cluster has kept its attach waiting.
func awaitDepartures(ctx context.Context, at *proc, w *witness, prefix string) {
	poll(ctx, restartGrace, func() bool {
		log, err := pull(at)
		log = slices.DeleteFunc(log, func(e checker.Event) bool { return !strings.HasPrefix(e.Channel, prefix) })
		return err == nil && len(checker.EndState(&checker.History{Attachments: w.attachments(), Log: log})) == 0
	})
}
