package proposal

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"innkeeper/channel/event"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/fsm"
)

const (
	testApp     = "app"
	testTimeout = 5 * time.Second
)

var (
	errInjected = errors.New("injected failure")
	testStart   = time.Unix(1e9, 0)
)

// world connects Proposers and Collectors to the real state machine. Nothing happens automatically: a test delivers each attempt, commits each
// entry and returns each answer, as often and as late as it likes. It stands in for Raft by choosing one order of the committed entries.
type world struct {
	t        *testing.T
	now      time.Time
	state    *fsm.State // has applied every committed entry
	nodes    map[string]*node
	attempts []*sentAttempt
	entries  []*sentEntry
	lastID   int64 // of a transition, which has it as its time

	print    func(format string, args ...any)
	onEvent  func(fsm.Event)
	onResult func(Proposal, Outcome)
}

// node is one boot of a node. It implements Log with what it has learned so far.
type node struct {
	name      string
	proposer  *Proposer
	collector Collector
	dead      bool

	leader      string
	slots       []ring.Slot
	lastRecords []uint64
}

func (n *node) Leader() string                { return n.leader }
func (n *node) LastRecord(part uint32) uint64 { return n.lastRecords[part] }

func (n *node) Epoch(part uint32) (uint64, bool) {
	if int(part) >= len(n.slots) {
		return 0, false
	}
	return n.slots[part].Epoch, true
}

type sentAttempt struct {
	*Attempt
	from    *node
	answers chan Answer // those that are on their way back
}

type sentEntry struct {
	Entry
	leader   *node
	finished bool
}

func newWorld(t *testing.T, partitions int) *world {
	w := &world{
		t: t, now: testStart, state: fsm.New(), nodes: map[string]*node{},
		print: func(string, ...any) {}, onEvent: func(fsm.Event) {}, onResult: func(Proposal, Outcome) {},
	}
	w.apply(fsm.EncodeInit("0123456789abcdef", partitions))
	for part := range partitions {
		w.beginEpoch(uint32(part), "a")
	}
	for _, name := range nodeNames {
		w.boot(name).leader = "b"
	}
	return w
}

var nodeNames = []string{"a", "b", "c"}

func (w *world) apply(command []byte) any {
	result, _, err := w.state.Apply(command)
	if refused, _ := result.(error); err != nil || refused != nil {
		w.t.Fatalf("a command failed: %v, %v", err, refused)
	}
	return result
}

func (w *world) slots() []ring.Slot { return w.state.Cluster().Table.Slots }

func (w *world) partitionOf(channel string) uint32 {
	return ring.Partition(ring.Hash(testApp, channel), len(w.slots()))
}

// beginEpoch commits a new epoch, of which no node knows yet.
func (w *world) beginEpoch(part uint32, owner string) {
	change := fsm.SlotChange{Part: part, Owner: owner, Bump: true}
	w.apply(fsm.EncodeMembership(fsm.MembershipChange{IfVersion: w.state.Cluster().Table.Version, Slots: []fsm.SlotChange{change}}))
}

// boot starts a node, in place of any earlier boot.
func (w *world) boot(name string) *node {
	if old := w.nodes[name]; old != nil {
		old.dead = true
	}
	n := &node{name: name}
	n.proposer = NewProposer(n, testTimeout)
	w.nodes[name] = n
	w.catchUp(n)
	return n
}

// catchUp lets a node apply all committed entries.
func (w *world) catchUp(n *node) {
	n.slots, n.lastRecords = w.slots(), nil
	for part := range n.slots {
		n.lastRecords = append(n.lastRecords, w.state.LastRecord(uint32(part)))
	}
	n.proposer.PlacementChanged()
}

func (w *world) learnLeader(n *node, leader string) {
	n.leader = leader
	n.proposer.LeaderChanged(w.now)
}

// propose returns the ID of the transition.
func (w *world) propose(n *node, epoch uint64, kind event.Kind, channel string) int64 {
	w.lastID++
	n.proposer.Propose(w.now, w.partitionOf(channel), epoch, Proposal{Transition: event.Transition{Kind: kind, App: testApp, Name: channel, TimeMs: w.lastID}})
	return w.lastID
}

// run does what the Proposers' deadlines ask for during the next d. Like the product, it calls a Proposer only when its deadline has come.
func (w *world) run(d time.Duration) {
	end := w.now.Add(d)
	for range 100_000 {
		var due *node
		at := end
		for _, name := range nodeNames {
			n := w.nodes[name]
			if deadline := n.proposer.Deadline(w.now); !n.dead && !deadline.IsZero() && !deadline.After(at) {
				due, at = n, deadline
			}
		}
		if at.After(w.now) {
			w.now = at
		}
		if due == nil {
			return
		}
		w.step(due)
	}
	w.t.Fatal("a deadline does not advance")
}

func (w *world) step(n *node) {
	if results := n.proposer.TakeResults(); len(results) > 0 {
		for _, r := range results {
			w.print("%s reports %s: %s", n.name, [...]string{"committed", "epoch over", "closed"}[r.Outcome], describeProposals(r.Proposals))
			for _, p := range r.Proposals {
				w.onResult(p, r.Outcome)
			}
		}
	} else if a := n.proposer.Next(w.now); a != nil {
		w.attempts = append(w.attempts, &sentAttempt{Attempt: a, from: n, answers: make(chan Answer, 64)})
		w.print("%s sends attempt %d to %s: %s", n.name, len(w.attempts), a.Leader, describeRecords(a.Records))
	}
}

// deliver passes a copy of an attempt to the Collector of its leader.
func (w *world) deliver(a *sentAttempt) {
	if count, err := fsm.CheckRecords(a.Records); err != nil || count != a.Count {
		w.t.Fatalf("an attempt with %d records has %d: %v", a.Count, count, err)
	}
	if leader := w.nodes[a.Leader]; !leader.dead {
		w.appendEntries(leader, leader.collector.Add(Request{Records: a.Records, Count: a.Count, Reply: a.answers}))
	}
}

func (w *world) appendEntries(leader *node, entries []Entry) {
	for _, e := range entries {
		w.entries = append(w.entries, &sentEntry{Entry: e, leader: leader})
		w.print("%s appends entry %d: %s", leader.name, len(w.entries), describeRecords(e.Command()[2:]))
	}
}

// commit applies an entry, and returns its outcome.
func (w *world) commit(e *sentEntry) Answer {
	before := w.state.Events().LastSeq()
	results := w.apply(e.Command()).([]fsm.RecordResult)
	events, err := w.state.SharedEvents().Read(before, 1e6)
	if err != nil {
		w.t.Fatal(err)
	}
	var applied []Proposal
	for _, e := range events {
		w.onEvent(e)
		applied = append(applied, Proposal{Transition: event.Transition{Kind: e.Kind, Name: e.Channel}})
	}
	w.print("the log applies %s", describeProposals(applied))
	return Answer{Records: results}
}

// finish tells the leader of an entry its outcome.
func (w *world) finish(e *sentEntry, outcome Answer) {
	e.finished = true
	if e.leader.dead {
		return
	}
	answers, next := e.leader.collector.Finish(e.Entry, outcome)
	for i, answer := range answers {
		e.Entry[i].Reply <- answer
	}
	w.appendEntries(e.leader, next)
}

// answer passes the oldest answer to an attempt to its Proposer, and returns false if there is none.
func (w *world) answer(a *sentAttempt) bool {
	if len(a.answers) == 0 {
		return false
	}
	a.from.proposer.Answer(w.now, a.Attempt, <-a.answers)
	return true
}

func describeProposals(proposals []Proposal) string {
	if len(proposals) == 0 {
		return "nothing"
	}
	if len(proposals) > 4 {
		return fmt.Sprintf("%d transitions", len(proposals))
	}
	var list []string
	for _, p := range proposals {
		list = append(list, fmt.Sprintf("%v %.8s", p.Kind, strings.TrimSpace(p.Name)))
	}
	return strings.Join(list, ", ")
}

func describeRecords(records []byte) string {
	var list []string
	for d := (wire.Reader{Rest: records}); len(d.Rest) > 0 && d.Err == nil; d.Bytes(fsm.MaxRecordBytes) {
		list = append(list, fmt.Sprintf("[part=%d epoch=%d number=%d transitions=%d]", d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint()))
	}
	return strings.Join(list, " ")
}
