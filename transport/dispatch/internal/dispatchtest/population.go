package dispatchtest

import (
	"context"
	"flag"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
)

// scripts/population copies draw.go, model.go and this file into the source of a release, so they must compile there too.

var (
	firstDraw     = flag.Uint64("population.first", 1, "the seed of the first generated receiver")
	drawCount     = flag.Uint64("population.count", fixedDraws, "how many receivers to generate")
	printDraws    = flag.Bool("population.print", false, "print each result for scripts/population, and check nothing")
	traceRequests = flag.Bool("population.trace", false, "print every request")
)

const (
	fixedDraws = 300
	// giveUpAt is when undelivered events count as lost, even if they arrive later.
	giveUpAt = 400
	// watchUntil is when the final states are compared. The last restatement of a state rule follows a failure after 795 s.
	watchUntil = giveUpAt + 800
	// Retention is how long messages stay in memory. Releases up to 0.10 then lose them.
	Retention = 2 * time.Minute
)

// Sender is a delivery engine that serves one rule.
type Sender interface {
	// Emit causes one event, and returns the ID of its record. payload is the size of a message's data.
	Emit(channel string, payload int) (id string)
	// Restart replaces the sender. Unless that is planned, the old one has no time to prepare.
	Restart(planned bool)
}

// StartSender serves a rule until the test ends, with jitter from random.
type StartSender func(t *testing.T, rule dispatch.Rule, random func() float64) Sender

// Bounds are the most that the fixed seeds of the population may show.
type Bounds struct {
	Regret      float64 // (longest delay + 1 s) / (that of the reference + 1 s), as a geometric mean
	Lost, Wrong int     // runs with lost events, and runs that leave a channel in a wrong final state
}

// RunPopulation delivers the traffic of generated receivers in fake time, and compares each run with a reference sender. A receiver without
// a complication must get every event that the reference delivers. The fixed seeds must also stay within bounds.
func RunPopulation(t *testing.T, source string, start StartSender, bounds Bounds) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the heap is small, so collections would take half of the time
	var got Bounds
	logRegret := 0.0
	for seed := *firstDraw; seed < *firstDraw+*drawCount; seed++ {
		d := newDraw(seed, source)
		s, best := simulate(t, d, source, start, nil), reference(d)
		if *printDraws {
			fmt.Printf("draw\t%s\t%d\t%s\t%.2f\t%.2f\t%d\t%d\t%d\t%d\t%d\t%s\n",
				source, seed, d.class(), s.worst, best.worst, s.events, s.repeats, s.lost, s.wrong, s.missing, d)
			continue
		}
		deliverable := best.lost == 0 && best.worst < Retention.Seconds()
		if d.class() == plain && deliverable && s.lost > 0 {
			t.Errorf("seed %d loses %d of %d events, which the reference delivers within %.0f s: %s", seed, s.lost, s.events, best.worst, d)
		}
		logRegret += math.Log((s.worst + 1) / (best.worst + 1))
		got.Lost, got.Wrong = got.Lost+min(s.lost, 1), got.Wrong+min(s.wrong, 1)
	}
	got.Regret = math.Exp(logRegret / float64(*drawCount))
	t.Logf("%+v", got)
	fixed := *firstDraw == 1 && *drawCount == fixedDraws
	exceeded := got.Regret > bounds.Regret || got.Lost > bounds.Lost || got.Wrong > bounds.Wrong
	if fixed && exceeded {
		t.Errorf("the population got worse: %+v exceeds %+v; scripts/population shows which classes have changed", got, bounds)
	}
}

// simulate runs one draw. If failure is not nil, the target returns it for every failed request.
func simulate(t *testing.T, d *draw, source string, start StartSender, failure error) (s score) {
	synctest.Test(t, func(t *testing.T) {
		p := &drawnTarget{model: newModel(d), began: time.Now(), failure: failure, indexes: map[string]int{}, errors: map[int]error{}}
		p.model.states = source == dispatch.SourceChannelState
		rule := dispatch.Rule{
			ID: "r", App: "demo", Source: source, URL: "simulated://", Kind: &target.Kind{Open: p.open, RunsCode: true},
			Lanes: d.lanes, Batch: d.batch, Timeout: seconds(d.timeout),
		}
		p.run(start(t, rule, rand.New(rand.NewPCG(d.seed, 3)).Float64))
		p.mu.Lock()
		defer p.mu.Unlock()
		s = p.model.score(giveUpAt)
	})
	return s
}

// drawnTarget connects a rule to a model.
type drawnTarget struct {
	began   time.Time
	failure error

	mu      sync.Mutex
	model   *model
	timeout time.Duration  // after which the rule abandons a request
	indexes map[string]int // of the events, by ID
	errors  map[int]error  // by status
	sentAt  time.Time      // of the last request
}

// run emits the events, and waits until they have arrived and the rule has stopped repeating them.
func (p *drawnTarget) run(sender Sender) {
	var restart sync.WaitGroup
	defer restart.Wait()
	if d := p.model.draw; d.restartAt > 0 {
		restart.Go(func() {
			time.Sleep(seconds(d.restartAt))
			sender.Restart(d.planned)
		})
	}
	for i, e := range p.model.events {
		time.Sleep(seconds(e.at) - time.Since(p.began))
		p.mu.Lock()
		p.indexes[sender.Emit(e.channel, e.payload)] = i
		p.mu.Unlock()
	}
	for done := false; !done && time.Since(p.began) < seconds(watchUntil); {
		time.Sleep(time.Second)
		p.mu.Lock()
		settled := p.model.bad > 0 || time.Since(p.sentAt) > dispatch.EventDeadline // bad channels are retried forever
		done = p.model.missing == 0 && settled
		p.mu.Unlock()
	}
	if p.model.states {
		time.Sleep(seconds(watchUntil) - time.Since(p.began))
	}
}

func (p *drawnTarget) open(c target.Config) (target.Target, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timeout = c.Timeout
	return p, nil
}

// Close implements target.Target.
func (p *drawnTarget) Close() error { return nil }

// Send implements target.Target. The network's latency depends on the request, so that concurrent requests arrive in a fixed order.
func (p *drawnTarget) Send(ctx context.Context, batch []target.Record) error {
	time.Sleep(time.Duration(crc32.ChecksumIEEE([]byte(batch[0].ID))%100_000) + 100*time.Microsecond)
	takes, err := p.receive(batch)
	timer := time.NewTimer(takes)
	defer timer.Stop()
	select {
	case <-timer.C:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// receive passes a request to the model, which ignores gap items. It returns the response as the rule sees it.
func (p *drawnTarget) receive(batch []target.Record) (takes time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var events []int
	for i := range batch {
		if index, ok := p.indexes[batch[i].ID]; ok {
			events = append(events, index)
		}
	}
	p.sentAt = time.Now()
	at := time.Since(p.began).Seconds()
	r := p.model.receive(at, events)
	if deadline := at + p.timeout.Seconds(); r.at > deadline {
		r.status, r.at = hangs, deadline
	}
	takes = seconds(r.at - at)
	if *traceRequests {
		fmt.Printf("%8.3f %3d events, status %d after %.3f s, %s\n", at, len(events), r.status, r.at-at, batch[0].Channel)
	}
	switch {
	case r.status == 0:
		return takes, nil
	case p.failure != nil:
		return takes, p.failure
	case p.errors[r.status] == nil:
		p.errors[r.status] = response{status: r.status, retryAfter: p.model.retryAfter && r.status == 429}.asError()
	}
	return takes, p.errors[r.status]
}
