package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// talkers are all clients of a run that publish and subscribe.
type talkers []*talker

const (
	dialing       = 100              // clients that connect at once at first
	answersMax    = 40 * time.Second // for the last publishes to be answered
	deliveriesMax = 20 * time.Second // for the last of them to be heard
)

// listen connects all clients and returns when they are attached. They stay until end is called.
func (ts talkers) listen(ctx context.Context) (end func(), err error) {
	return ts.listenWithin(ctx, 30*time.Second)
}

// listenWithin does the same, and gives up after a time.
func (ts talkers) listenWithin(ctx context.Context, limit time.Duration) (end func(), err error) {
	ctx, leave := context.WithCancel(ctx)
	var running sync.WaitGroup
	end = func() { leave(); running.Wait() }
	for some := range slices.Chunk(ts, dialing) {
		for _, t := range some {
			running.Go(func() { t.Run(ctx) })
		}
		if !poll(ctx, limit, func() bool { return !slices.ContainsFunc(some, func(t *talker) bool { return !t.isAttached() }) }) {
			end()
			return nil, fmt.Errorf("clients are not attached after %v", limit)
		}
	}
	return end, nil
}

// talk has them publish until silence is called.
func (ts talkers) talk(ctx context.Context) (silence func()) {
	ctx, stop := context.WithCancel(ctx)
	var voices sync.WaitGroup
	for _, t := range ts {
		if len(t.says) > 0 {
			voices.Go(func() { t.talk(ctx) })
		}
	}
	return func() { stop(); voices.Wait() }
}

// sayings are what was published, by voice.
func (ts talkers) sayings() map[voice]*sayings {
	all := map[voice]*sayings{}
	for _, t := range ts {
		for ch, s := range t.said {
			all[voice{t.id, ch}] = s
		}
	}
	return all
}

// hush waits until everything that was published is answered and heard, or long enough.
func (ts talkers) hush(ctx context.Context) {
	poll(ctx, answersMax, func() bool { return !slices.ContainsFunc(ts, func(t *talker) bool { return t.waiting() > 0 }) })
	all := ts.sayings()
	poll(ctx, deliveriesMax, func() bool {
		return !slices.ContainsFunc(ts, func(t *talker) bool { return len(t.missed(all)) > 0 })
	})
}

// broken is what was wrong in the end.
func (ts talkers) broken() (list []string) {
	all := ts.sayings()
	for _, t := range ts {
		if n := t.waiting(); n > 0 {
			list = append(list, fmt.Sprintf("client %d has %d publishes without an answer %v after the last", t.id, n, answersMax))
		}
		list = slices.Concat(list, t.faults(), t.missed(all))
	}
	return list
}
