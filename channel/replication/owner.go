package replication

import (
	"slices"

	"innkeeper/channel/frame"
)

// Peer is another node as it can be reached. What is sent on one session comes in order; what is lost ends it.
type Peer struct {
	frame.GatewayID
	Session uint64
}

// Stage is how far a copy has got.
type Stage uint8

// The stages of a copy.
const (
	CatchingUp Stage = iota // is sent what was published before it began, and live publishes behind that
	Joining                 // has that; publishes wait for it, and it has yet to confirm what was sent before they did
	InSync                  // has everything that was acknowledged
)

// Copy is a replica that the owner sends its publishes to.
type Copy struct {
	Peer
	Stream uint64
	Stage  Stage
	Lost   bool // its session is over: it gets nothing any more
	Waits  bool // nothing is shown or acknowledged before it has it
}

// Owner is which copies one ownership term keeps, and which of them the partition log knows to be in sync.
type Owner struct {
	self frame.GatewayID
	need int    // copies that are to be in sync
	want []Peer // where they are to be

	local   []string // nodes in the owner's failure domain
	outside bool     // the set should include a copy outside that domain

	copies    []Copy // in the order in which they were begun
	known     bool   // the log has a set of this term
	committed []uint64
	proposed  []uint64
	proposing bool
}

// NewOwner begins a term.
func NewOwner(self frame.GatewayID) *Owner { return &Owner{self: self} }

// Want says where n copies are to be kept: with the first that can be reached, which all of order can.
//
// local names the nodes in the owner's failure domain. If the first n are all among them, as during a move within a zone, the first
// node outside the domain gets an additional copy.
func (o *Owner) Want(order []Peer, n int, local ...string) {
	o.need, o.want, o.local = n, slices.Clone(order[:min(n, len(order))]), local
	first := slices.IndexFunc(order, o.isOutside)
	if o.outside = n > 0 && len(local) > 0 && first >= 0; o.outside && first >= n {
		o.want = append(o.want, order[first])
	}
}

func (o *Owner) isOutside(p Peer) bool { return !slices.Contains(o.local, p.Node) }

// hasOutside reports whether one of the streams is a reachable copy outside the owner's failure domain.
func (o *Owner) hasOutside(streams []uint64) bool {
	return slices.ContainsFunc(o.copies, func(c Copy) bool { return !c.Lost && o.isOutside(c.Peer) && slices.Contains(streams, c.Stream) })
}

// Lost says that a session is over.
func (o *Owner) Lost(p Peer) {
	for i := range o.copies {
		if c := &o.copies[i]; c.Peer == p {
			c.Lost = true
		}
	}
	o.want = slices.DeleteFunc(o.want, func(w Peer) bool { return w == p })
	o.tidy()
}

// Began says that a copy is being sent to a peer from now on.
func (o *Owner) Began(p Peer, stream uint64) {
	o.copies = append(o.copies, Copy{Peer: p, Stream: stream})
}

// Resumed says that a peer has everything that this term begins with.
func (o *Owner) Resumed(p Peer, stream uint64) {
	o.copies = append(o.copies, Copy{Peer: p, Stream: stream, Stage: InSync})
	o.tidy()
}

// CaughtUp has publishes wait for a copy from now on.
func (o *Owner) CaughtUp(stream uint64) { o.reach(stream, Joining) }

// Confirmed says that a copy which publishes wait for has everything that was acknowledged before.
func (o *Owner) Confirmed(stream uint64) { o.reach(stream, InSync) }

func (o *Owner) reach(stream uint64, s Stage) {
	for i := range o.copies {
		if c := &o.copies[i]; c.Stream == stream && c.Stage < s {
			c.Stage = s
		}
	}
	o.tidy()
}

// Committed says that the set proposed last is in the log, and that the log still names this term.
func (o *Owner) Committed() {
	o.known, o.committed, o.proposed, o.proposing = true, o.proposed, nil, false
	o.tidy()
}

// Known says whether the log has a set of this term: before that nothing may be shown or acknowledged.
func (o *Owner) Known() bool { return o.known }

// Copies lists all copies. It is valid until the next call.
func (o *Owner) Copies() []Copy { return o.copies }

// Copy is that of a stream; the zero Copy when there is none, which is as one in sync.
func (o *Owner) Copy(stream uint64) Copy {
	for _, c := range o.copies {
		if c.Stream == stream {
			return c
		}
	}
	return Copy{Stage: InSync}
}

// InSync counts the replicas that are in the committed set and can be reached.
func (o *Owner) InSync() (n int) {
	for i := range o.copies {
		if c := &o.copies[i]; !c.Lost && slices.Contains(o.committed, c.Stream) {
			n++
		}
	}
	return n
}

// IsInSync says whether a node has a replica of that kind.
func (o *Owner) IsInSync(node string) bool {
	return slices.ContainsFunc(o.copies, func(c Copy) bool { return !c.Lost && c.Node == node && slices.Contains(o.committed, c.Stream) })
}

// Lacks says how many replicas are missing to those that are wanted.
func (o *Owner) Lacks() int {
	if o.outside && !o.hasOutside(o.committed) {
		return max(1, o.need-o.InSync())
	}
	return max(0, o.need-o.InSync())
}

// LastLost returns the lost copies of the committed set if no other copy is in sync. Without them, the owner would have the only copy.
func (o *Owner) LastLost() (peers []Peer) {
	if len(o.best()) > 0 {
		return nil
	}
	for _, c := range o.copies {
		if c.Lost && slices.Contains(o.committed, c.Stream) {
			peers = append(peers, c.Peer)
		}
	}
	return peers
}

// Plan is what an owner has to do now. It is empty when all is as it should be.
type Plan struct {
	Begin   []Peer    // send a copy to these; then Began, or Lost
	End     []Copy    // nobody needs these any more; they are forgotten already
	Propose []Replica // commit this set; then Committed. nil: there is nothing to commit
}

// Next says what to do now. Before an owner serves, it only proposes its set, and begins no copies. stuck says that a publish waits
// for a lost copy: as long as none does, that copy has everything, and the log goes on naming it.
func (o *Owner) Next(serves, stuck bool) (p Plan) {
	set := o.best()
	o.copies = slices.DeleteFunc(o.copies, func(c Copy) bool {
		unfinished := c.Stage < InSync && (slices.Contains(o.want, c.Peer) || len(set) == 0 && o.need > 0) // there is no other yet
		if c.Lost || unfinished || o.isNamed(c.Stream) || slices.Contains(set, c.Stream) {
			return false
		}
		p.End = append(p.End, c)
		return true
	})
	for _, w := range o.want {
		if serves && !slices.ContainsFunc(o.copies, func(c Copy) bool { return c.Peer == w && !c.Lost }) {
			p.Begin = append(p.Begin, w)
		}
	}
	if !o.proposing && (!o.known || stuck && !slices.Equal(set, o.committed) || o.differs(set)) {
		o.proposed, o.proposing = set, true
		p.Propose = []Replica{{GatewayID: o.self}}
		for _, c := range o.copies {
			if slices.Contains(set, c.Stream) {
				p.Propose = append(p.Propose, Replica{GatewayID: c.GatewayID, Stream: c.Stream})
			}
		}
		o.tidy()
	}
	return p
}

// differs says whether a set differs from the committed one by more than copies that are lost.
func (o *Owner) differs(set []uint64) bool {
	gains := slices.ContainsFunc(set, func(stream uint64) bool { return !slices.Contains(o.committed, stream) })
	return gains || slices.ContainsFunc(o.copies, func(c Copy) bool {
		return !c.Lost && slices.Contains(o.committed, c.Stream) && !slices.Contains(set, c.Stream)
	})
}

// best is the set as it should be: of the copies that are in sync, those that are wanted, and in place of others the ones that
// there are. It is in order of streams.
func (o *Owner) best() (set []uint64) {
	for _, wanted := range []bool{true, false} {
		for i := range o.copies {
			c := &o.copies[i]
			if c.Stage == InSync && !c.Lost && slices.Contains(o.want, c.Peer) == wanted && (wanted || len(set) < o.need) {
				set = append(set, c.Stream)
			}
		}
	}
	// The last copy outside the owner's failure domain stays until its replacement is in sync.
	if o.outside && !o.hasOutside(set) {
		if i := slices.IndexFunc(o.copies, func(c Copy) bool { return c.Stage == InSync && !c.Lost && o.isOutside(c.Peer) }); i >= 0 {
			set = append(set, o.copies[i].Stream)
		}
	}
	slices.Sort(set)
	return set
}

// isNamed says whether the log names a copy, or may come to.
func (o *Owner) isNamed(stream uint64) bool {
	return slices.Contains(o.committed, stream) || slices.Contains(o.proposed, stream)
}

// tidy forgets lost copies that nobody may take for in sync, and notes which ones publishes wait for.
func (o *Owner) tidy() {
	o.copies = slices.DeleteFunc(o.copies, func(c Copy) bool { return c.Lost && !o.isNamed(c.Stream) })
	for i := range o.copies {
		c := &o.copies[i]
		c.Waits = c.Stage >= Joining && !c.Lost || o.isNamed(c.Stream)
	}
}
