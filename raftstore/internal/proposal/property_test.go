package proposal

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/fsm"
)

var (
	firstSeed = flag.Uint64("first", 1, "the first seed of TestExactlyOnce")
	seeds     = flag.Uint64("seeds", 200, "how many seeds TestExactlyOnce runs")
)

// TestExactlyOnce loses, repeats and delays attempts, entries and answers, while leaders and owners change and nodes restart. It checks that
// the log applies the transitions of an epoch once, in order and during that epoch, and that each gets one result, which is true.
func TestExactlyOnce(t *testing.T) {
	var outcomes [Closed + 1]int
	for seed := *firstSeed; seed < *firstSeed+*seeds && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newHistory(t, seed)
			for range 600 {
				h.randomStep()
			}
			h.heal()
			h.checkEnd()
			for _, tr := range h.transitions {
				if tr.reported {
					outcomes[tr.outcome]++
				}
			}
		})
	}
	if *seeds >= 20 && !t.Failed() && slices.Contains(outcomes[:], 0) {
		t.Errorf("some outcome never occurred: %v", outcomes)
	}
}

// history is one random run, with a model of what was proposed.
type history struct {
	*world
	random      *rand.Rand
	transitions map[int64]*transition
	streams     map[streamID]*stream
}

type streamID struct {
	part  uint32
	epoch uint64
}

// stream is the transitions of one partition under one epoch. It has its own channels, so that the log drops none of them as repetitive.
type stream struct {
	streamID
	owner             *node
	channels          []string
	occupied          map[string]bool
	proposed, applied int
}

type transition struct {
	stream   *stream
	position int // in the stream
	reported bool
	outcome  Outcome
}

func newHistory(t *testing.T, seed uint64) *history {
	h := &history{world: newWorld(t, 3), random: rand.New(rand.NewPCG(seed, 0)), transitions: map[int64]*transition{}, streams: map[streamID]*stream{}}
	h.onEvent, h.onResult = h.checkEvent, h.checkResult
	for part := range h.slots() {
		h.assign(uint32(part), h.randomNode())
	}
	return h
}

func (h *history) randomNode() *node { return h.nodes[nodeNames[h.random.IntN(len(nodeNames))]] }

// randomAttempt prefers the latest attempts, but may return any. It returns nil if there is none.
func (h *history) randomAttempt() *sentAttempt {
	if len(h.attempts) == 0 {
		return nil
	}
	age := int(h.random.ExpFloat64() * 2)
	if h.random.IntN(8) == 0 {
		age = h.random.IntN(len(h.attempts))
	}
	return h.attempts[max(len(h.attempts)-1-age, 0)]
}

func (h *history) openEntries() []*sentEntry {
	return slices.DeleteFunc(slices.Clone(h.entries), func(e *sentEntry) bool { return e.finished })
}

func (h *history) randomStep() {
	n, attempt, part := h.randomNode(), h.randomAttempt(), uint32(h.random.IntN(len(h.slots())))
	switch dice := h.random.IntN(200); {
	case dice < 35:
		h.proposeSome(n, part)
	case dice < 75 && attempt != nil:
		h.deliver(attempt)
	case dice < 115:
		h.finishRandomEntry()
	case dice < 165 && attempt != nil:
		h.answer(attempt)
	case dice < 171 && attempt != nil:
		attempt.from.proposer.Answer(h.now, attempt.Attempt, Answer{Err: errInjected})
	case dice < 182:
		h.run(time.Duration(h.random.ExpFloat64() * float64(100*time.Millisecond)))
	case dice < 184:
		h.run(testTimeout)
	case dice < 189:
		h.learnLeader(n, []string{"", "a", "b", "c"}[h.random.IntN(4)])
	case dice < 196:
		h.catchUp(n)
	case dice < 199:
		h.assign(part, n)
	default:
		h.restart(n)
	}
	if h.random.IntN(4) > 0 { // otherwise the next input arrives before the Proposers are called
		h.run(0)
	}
}

func (h *history) assign(part uint32, owner *node) {
	h.beginEpoch(part, owner.name)
	s := &stream{streamID: streamID{part, h.slots()[part].Epoch}, owner: owner, occupied: map[string]bool{}}
	for i, width := 0, 0; len(s.channels) < 3; i++ {
		if name := fmt.Sprintf("%-*s", width, fmt.Sprint(s.epoch, "/", i)); h.partitionOf(name) == part {
			s.channels = append(s.channels, name)
			width += 3000 // long names fill batches and entries
		}
	}
	h.streams[s.streamID] = s
}

// restart stops a node, gracefully or not. The partitions of the next boot get new epochs.
func (h *history) restart(n *node) {
	if graceful := h.random.IntN(2) == 0; graceful {
		n.proposer.Close()
		h.run(0)
		h.checkReported(n)
	}
	next := h.boot(n.name)
	for part, slot := range h.slots() {
		if slot.Owner == n.name {
			h.assign(uint32(part), next)
		}
	}
	h.learnLeader(next, h.randomNode().name)
}

// proposeSome proposes under the epoch that a node knows, or the one before, if the node is or was the owner in that epoch.
func (h *history) proposeSome(n *node, part uint32) {
	s := h.streams[streamID{part, n.slots[part].Epoch - uint64(h.random.IntN(10)/9)}]
	if s == nil || s.owner != n {
		return
	}
	for range []int{1, 1, 1, 2, 3, 40}[h.random.IntN(6)] {
		channel, kind := s.channels[h.random.IntN(len(s.channels))], event.Occupied
		if s.occupied[channel] {
			kind = event.Vacated
		}
		s.occupied[channel] = !s.occupied[channel]
		h.transitions[h.propose(n, s.epoch, kind, channel)] = &transition{stream: s, position: s.proposed}
		s.proposed++
	}
}

// finishRandomEntry commits or loses an entry. Its leader may take a committed one for failed, as after the loss of its leadership.
func (h *history) finishRandomEntry() {
	open := h.openEntries()
	if len(open) == 0 {
		return
	}
	e := open[h.random.IntN(len(open))]
	switch h.random.IntN(8) {
	case 0:
		h.finish(e, Answer{Err: errInjected})
	case 1:
		h.commit(e)
		h.finish(e, Answer{Err: errInjected})
	default:
		h.finish(e, h.commit(e))
	}
}

// heal ends all faults, and runs until no further attempt is made.
func (h *history) heal() {
	for _, name := range nodeNames {
		h.learnLeader(h.nodes[name], "a")
		h.catchUp(h.nodes[name])
	}
	for round := 0; ; round++ {
		sent := len(h.attempts)
		for waited := time.Duration(0); len(h.attempts) == sent; waited += maxBackoff { // in steps, to answer an attempt before its timeout
			if waited > testTimeout+maxBackoff {
				return
			}
			h.run(maxBackoff)
		}
		if round == 1000 {
			h.t.Fatal("the attempts do not end")
		}
		for _, a := range h.attempts[sent:] {
			h.deliver(a)
		}
		for open := h.openEntries(); len(open) > 0; open = h.openEntries() {
			h.finish(open[0], h.commit(open[0]))
		}
		for _, a := range h.attempts[sent:] {
			h.answer(a)
		}
	}
}

func (h *history) current(s *stream) bool { return h.slots()[s.part].Epoch == s.epoch }

func (h *history) checkEvent(e fsm.Event) {
	tr := h.transitions[e.TimeMs]
	switch s := tr.stream; {
	case !h.current(s):
		h.t.Fatalf("transition %d was applied after its epoch", e.TimeMs)
	case tr.position < s.applied:
		h.t.Fatalf("transition %d was applied twice", e.TimeMs)
	case tr.position > s.applied:
		h.t.Fatalf("transition %d was applied before an earlier one", e.TimeMs)
	}
	tr.stream.applied++
}

func (h *history) checkResult(p Proposal, outcome Outcome) {
	tr := h.transitions[p.TimeMs]
	switch {
	case tr.reported:
		h.t.Fatalf("transition %d has two results", p.TimeMs)
	case outcome == Committed && tr.position >= tr.stream.applied:
		h.t.Fatalf("transition %d was confirmed but not applied", p.TimeMs)
	case outcome == EpochOver && h.current(tr.stream):
		h.t.Fatalf("transition %d was given up during its epoch", p.TimeMs)
	}
	tr.reported, tr.outcome = true, outcome
}

func (h *history) checkReported(n *node) {
	for id, tr := range h.transitions {
		if tr.stream.owner == n && !tr.reported {
			h.t.Fatalf("transition %d has no result", id)
		}
	}
}

func (h *history) checkEnd() {
	for _, n := range h.nodes {
		h.checkReported(n)
	}
	if dropped := h.state.Stats().Repetitive; dropped > 0 {
		h.t.Fatalf("%d transitions were applied twice or out of order, which had no effect", dropped)
	}
}
