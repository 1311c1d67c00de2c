package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/transport/ably/wire"
)

// agent is a client that comes, goes and moves between nodes for as long as a run lasts, and tells a witness what it holds.
// Each of its connections is a new one.
type agent struct {
	*client.Client
	client.Ignore
	casting
	rng     *rand.Rand // of run alone
	at      *proc      // where it is, or tries to be
	witness *witness
	seen    map[string]*checker.Attachment
	held    map[string]time.Time // what the connection that just ended had, and since when
}

// casting says what an agent does.
type casting struct {
	id       string
	seed     uint64
	channels []string
	procs    []*proc
	home     *proc         // where it connects first; nil: anywhere
	steady   bool          // holds all its channels and comes back at once, to another node, when it is sent away
	stays    bool          // keeps what it holds when calm is closed; the others leave
	pace     time.Duration // between changes of one that only attaches and detaches; 0: it takes its time, and also ends connections
}

const dialMax = 3 * time.Second

// newAgent returns an agent that is offline until it runs.
func newAgent(w *witness, c casting) *agent {
	a := &agent{
		casting: c, witness: w, rng: rand.New(rand.NewPCG(c.seed, 1)), seen: map[string]*checker.Attachment{}, held: map[string]time.Time{},
	}
	moves := rand.New(rand.NewPCG(c.seed, 2))
	a.Client = client.New(client.Options{
		Endpoint: client.Endpoint{Key: demoKey}, On: a,
		Next: func() string { a.at = a.next(moves); return a.at.Client },
		Retry: func(connected bool) time.Duration {
			switch {
			case !connected:
				return millis(moves, 50, 500)
			case a.steady || a.pace > 0:
				return millis(moves, 20, 200)
			}
			return millis(moves, 0, 5000)
		},
	})
	if a.steady {
		for _, name := range a.channels {
			a.Attach(name, 0)
		}
	}
	return a
}

func millis(rng *rand.Rand, least, most int) time.Duration {
	return time.Duration(least+rng.IntN(most-least)) * time.Millisecond
}

// next is the node to connect to.
func (a *agent) next(rng *rand.Rand) *proc {
	if a.at == nil && a.home != nil {
		return a.home
	}
	p := a.procs[rng.IntN(len(a.procs))]
	if a.steady && p == a.at {
		p = a.procs[(p.index+1)%len(a.procs)]
	}
	return p
}

// run lives until ctx ends. After calm is closed it changes nothing any more.
func (a *agent) run(ctx context.Context, calm <-chan struct{}) {
	life, end := context.WithCancel(context.Background()) // longer than ctx: its last connection must end by its own wish
	var running sync.WaitGroup
	running.Go(func() { a.Run(life) })
	defer func() {
		a.do(func() { a.Drop(false) })
		end()
		running.Wait()
	}()
	a.do(a.Connect)
	for a.sleep(ctx, calm) {
		if !a.steady {
			a.do(a.act)
		}
	}
	if a.stays {
		<-ctx.Done()
	}
}

func (a *agent) do(what func()) {
	a.Lock()
	defer a.Unlock()
	what()
}

// sleep waits until it is time to do something. It is false when the play is over.
func (a *agent) sleep(ctx context.Context, calm <-chan struct{}) bool {
	d := millis(a.rng, 50, 1500)
	if a.pace > 0 {
		d = time.Duration(float64(a.pace) * (0.5 + a.rng.Float64()))
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-calm:
	case <-ctx.Done():
	}
	return false
}

// act lets a channel go, asks for one, or ends the connection.
func (a *agent) act() {
	name := a.channels[a.rng.IntN(len(a.channels))]
	n := 2
	if a.pace == 0 {
		n = a.rng.IntN(40)
	}
	switch ch := a.Channel(name); {
	case n == 0:
		a.Drop(true) // as a crash
	case n == 1:
		a.Close()
		a.Connect()
	case ch == nil:
		a.Attach(name, 0)
	case ch.IsAttached():
		a.Detach(name)
	}
}

// Attaching implements client.Events.
func (a *agent) Attaching(ch *client.Channel) {
	a.seen[ch.Name] = a.witness.asked(a.id, a.at.Name, ch.Name, time.Now())
}

// Attached implements client.Events.
func (a *agent) Attached(ch *client.Channel, _ *wire.ProtocolMessage, _ bool) {
	a.witness.confirmed(a.seen[ch.Name], time.Now())
}

// Released implements client.Events.
func (a *agent) Released(ch *client.Channel, cause client.Cause, _ string) {
	seen := a.seen[ch.Name]
	a.witness.left(seen, time.Now())
	if !seen.Confirmed.IsZero() && (cause == client.ByConnection || cause == client.ByDismissal) {
		a.held[ch.Name] = seen.Confirmed
	}
}

// Disconnected implements client.Events.
func (a *agent) Disconnected(cause client.Cause, _ string) {
	if len(a.held) > 0 {
		a.witness.sentAway(farewell{time.Now(), a.at.Name, a.held, cause == client.ByDismissal})
		a.held = map[string]time.Time{}
	}
	a.Forget()
}

// flappingAgents attach to and detach from channels named flap:N through all nodes, and report to a witness.
func flappingAgents(w *witness, procs []*proc) (list []*agent) {
	for i := range 4 * len(procs) {
		c := casting{id: fmt.Sprint("flap", i), seed: uint64(i), procs: procs, home: procs[i%len(procs)], stays: true}
		for k := range 5 {
			c.channels = append(c.channels, fmt.Sprint("flap:", 3*i+k))
		}
		list = append(list, newAgent(w, c))
	}
	return list
}
