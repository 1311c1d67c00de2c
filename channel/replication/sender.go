package replication

import (
	"math"
	"slices"
	"time"

	"innkeeper/channel/frame"
)

// RoutesMax is how many routes a term has at most, including replicas that are being replaced and missingReplica.
const RoutesMax = 31

// Route is a replica that publishes are sent to or wait for.
type Route struct {
	ID     uint64
	Stream *Stream // nil if the session is over
	Waits  bool    // a publish is neither delivered nor acknowledged before this replica has it

	// Refuses is set on the route missingReplica if no replica is catching up to take its place, so that waiting would be futile.
	Refuses bool
}

// missingReplica is the ID of a route without a stream, which publishes wait for while there are fewer than Node.MinReplicas in sync.
const missingReplica = math.MaxUint64 - 1

func (r Route) blocks() bool { return r.Waits && r.Stream == nil }

// Sender is the owner's side of replication for one term. It carries out what [Owner] decides: it opens and closes streams and commits
// the in-sync replica set. Its methods are called with the partition's lock held, and do nothing once the term is over.
type Sender struct {
	env   *env
	term  Term
	epoch uint64
	isr   *Owner

	peers     []Peer // reachable members, in order of preference
	havePeers bool

	routes     []Route
	catchingUp bool
	stalled    bool // a publish is waiting for a replica whose session is over
	holding    bool // that replica stays in the set nevertheless; see mayBeCutOff

	started bool // the takeover is ready to commit the term's first set
	serving bool
	closed  bool
}

// SetPeers says which members are reachable, in the order in which they should hold replicas. local names those in the
// owner's failure domain.
func (s *Sender) SetPeers(order []Peer, local ...string) {
	s.peers, s.havePeers = order, true
	s.isr.Want(order, s.env.Replicas, local...)
	s.apply()
}

// Started reports whether the takeover has proposed the term's first in-sync replica set.
func (s *Sender) Started() bool { return s.started }

// Missing returns how many in-sync replicas the partition is short of.
func (s *Sender) Missing() int { return s.isr.Lacks() }

// InSync reports whether a node holds a reachable replica of the committed set.
func (s *Sender) InSync(node string) bool { return s.isr.IsInSync(node) }

// Disconnected handles the end of a session.
func (s *Sender) Disconnected(peer Peer) {
	if s.closed {
		return
	}
	s.isr.Lost(peer)
	s.apply()
	if s.blocked() && !s.stalled {
		s.stalled = s.term.Pending()
		s.apply()
	}
}

// SendFailed handles a failed send on a stream.
func (s *Sender) SendFailed(st *Stream) {
	if s.stream(st.ID) == st {
		s.Disconnected(st.Peer)
	}
}

// Stalled removes disconnected replicas from the set because a publish is waiting for one. Until then they miss nothing and stay in it.
func (s *Sender) Stalled() {
	if !s.stalled && s.blocked() {
		s.stalled = true
		s.apply()
	}
}

func (s *Sender) blocked() bool { return slices.ContainsFunc(s.routes, Route.blocks) }

// mayBeCutOff reports whether the last replica is on a live member to which this node has no link. This node may then be the one that is
// cut off and about to be declared dead, so it must not become the only in-sync replica. Publishes wait until another replica is in sync,
// the link is back, or one of the two nodes is declared dead.
func (s *Sender) mayBeCutOff() bool {
	return s.env.Unlinked != nil && slices.ContainsFunc(s.isr.LastLost(), func(p Peer) bool {
		return s.env.host.IsLive(p.GatewayID) && s.env.Unlinked(p.Node)
	})
}

// holdPoll is how often an owner checks whether mayBeCutOff has changed.
const holdPoll = 50 * time.Millisecond

// recheckHold returns when it must be called again, or 0.
func (s *Sender) recheckHold() time.Duration {
	if s.holding {
		s.apply()
	}
	if !s.holding {
		return 0
	}
	return s.env.Now() + holdPoll
}

// stream returns the open stream with an id, or nil.
func (s *Sender) stream(id uint64) *Stream {
	for _, r := range s.routes {
		if r.ID == id {
			return r.Stream
		}
	}
	return nil
}

// apply carries out the next plan.
func (s *Sender) apply() {
	if !s.started || s.closed {
		return
	}
	wasHolding := s.holding
	s.holding = s.stalled && s.mayBeCutOff()
	if s.holding && !wasHolding {
		s.env.host.Wake() // schedules recheckHold
	}
	plan := s.isr.Next(s.serving, s.stalled && !s.holding)
	for _, c := range plan.End {
		if st := s.stream(c.Stream); st != nil {
			st.permit.release()
			st.Send(&frame.CopyEnd{Stream: st.ID})
		}
	}
	s.updateRoutes(nil)
	for _, peer := range plan.Begin {
		s.open(peer)
	}
	if plan.Propose != nil {
		previous, _ := s.env.Records.Record(s.env.layout.Began, s.env.id)
		if firstAfterRepartition := s.env.layout.Began > 0 && len(previous.InSync) == 0; firstAfterRepartition {
			previous.RepartitionedAt = s.env.host.Floor()
		}
		s.env.Records.Commit(s.env.layout.Began, s.env.id, previous.successor(s.epoch, plan.Propose, s.env.host.Floor()), func(inForce bool) {
			if inForce {
				s.env.host.Locked(s.committed)
			}
			s.env.host.Wake()
		})
	}
}

// committed handles the commit of the set that was proposed last.
func (s *Sender) committed() {
	if s.closed {
		return
	}
	s.isr.Committed()
	s.apply()
	s.stalled = s.stalled && s.blocked()
}

// updateRoutes derives the routes from the replica set and hands them to the channels. added is a stream that has no route yet.
func (s *Sender) updateRoutes(added *Stream) {
	var routes []Route
	catchingUp, reachable := false, 0
	for _, c := range s.isr.Copies() {
		r := Route{ID: c.Stream, Stream: s.stream(c.Stream), Waits: c.Waits}
		if added != nil && added.ID == c.Stream {
			r.Stream = added
		}
		if c.Lost {
			r.Stream = nil
		} else {
			reachable++
		}
		routes = append(routes, r)
		catchingUp = catchingUp || c.Stage == CatchingUp && r.Stream != nil
	}
	if s.isr.InSync() < s.env.MinReplicas {
		routes = append(routes, Route{ID: missingReplica, Waits: true, Refuses: reachable < s.env.MinReplicas})
	}
	if slices.Equal(routes, s.routes) && catchingUp == s.catchingUp {
		return
	}
	previous, unblocked := s.routes, false
	s.routes, s.catchingUp = routes, catchingUp
	for _, old := range previous {
		if old.Stream != nil && s.stream(old.ID) == nil {
			old.Stream.permit.release()
			unblocked = unblocked || !old.Waits // publishes may have waited for it while its link was congested
		}
		unblocked = unblocked || old.Waits && !slices.ContainsFunc(routes, func(r Route) bool { return r.ID == old.ID && r.Waits })
	}
	s.term.SetRoutes(routes, catchingUp)
	if unblocked {
		s.term.RecheckPending()
	}
}

// open starts a new replica on a peer.
func (s *Sender) open(peer Peer) {
	st := &Stream{Peer: peer, ID: s.env.nextStream(), env: s.env, epoch: s.epoch, newReplica: true}
	if len(s.isr.Copies()) == RoutesMax-1 || !st.Send(&frame.CopyBegin{Stream: st.ID, Since: s.term.Since(), Floor: s.env.host.Floor()}) {
		s.isr.Lost(peer) // SetPeers will name a new session
		return
	}
	s.isr.Began(peer, st.ID)
	s.updateRoutes(st)
	for _, c := range s.term.Attach(st.ID) {
		st.backlog = append(st.backlog, backlogItem{live: c})
	}
	s.env.host.Wake()
}

// adopt adds a replica that the takeover has reconciled with the term's history.
func (s *Sender) adopt(st *Stream) {
	s.isr.Resumed(st.Peer, st.ID)
	s.updateRoutes(st)
}

// confirmed handles a replica's confirmation on one of the streams.
func (s *Sender) confirmed(st *Stream, m *frame.Copied) {
	switch {
	case isStreamAck(m):
		switch s.isr.Copy(st.ID).Stage {
		case CatchingUp:
			s.caughtUp(st)
		case Joining:
			s.isr.Confirmed(st.ID)
			s.apply()
		}
	case m.Old:
		st.backlogConfirmed()
	default:
		s.term.Confirm(st.ID, m.App, m.Name, m.Serial)
	}
}

// caughtUp makes publishes wait for a replica that has confirmed its backlog.
//
// The replica may join the set only when it has everything that was acknowledged without it. CopyWhole is a barrier for that: it is sent
// behind all such publishes, so its confirmation covers them.
func (s *Sender) caughtUp(st *Stream) {
	sent := false
	s.term.Quiesce(func() {
		if sent = st.Send(&frame.CopyWhole{Stream: st.ID}); sent {
			s.isr.CaughtUp(st.ID)
			s.updateRoutes(nil)
		}
	})
	if !sent {
		s.Disconnected(st.Peer)
		return
	}
	s.env.Logger.Debug("a replica has caught up", "partition", s.env.id, "epoch", s.epoch, "with", st.Node, "backlog_frames", st.sent)
}

// pump continues the backlog transfers.
func (s *Sender) pump() {
	for _, r := range s.routes {
		switch {
		case r.Stream == nil:
		case s.env.Postponed != nil && s.env.Postponed(r.Stream.Node):
			r.Stream.permit.release()
		default:
			r.Stream.pump() // the backlog consists of live channels, which report failed sends themselves
		}
	}
}

func (s *Sender) close() {
	s.closed = true
	for _, r := range s.routes {
		if r.Stream != nil {
			r.Stream.permit.release()
		}
	}
}
