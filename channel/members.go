package channel

import (
	"container/heap"
	"maps"
	"slices"
	"strings"
	"time"

	"innkeeper/channel/event"
	"innkeeper/channel/frame"
)

// memberKeyMax bounds the length of a channel name and a user together. The log accepts no more, and no dialect allows as much.
const memberKeyMax = 8000

// memberTracker folds a channel's presence set by user, and keeps the member set in the partition log equal to the result. It proposes
// AddMember for a user's first connection, and RemoveMember when the user has had none for the vacate delay.
//
// Only a live connection adds a user: one that a gateway reports as open. Members that were inherited from a replica, or whose connection is
// lost, keep a user in the log but never put it there, because they may be older than the user's RemoveMember.
//
// The log takes a partition's proposals in order, so the tracker keeps the state after all of its proposals and never waits for one. Only
// acknowledgments wait: a client's enter, or an attach that carries a member, is confirmed after its AddMember is committed.
type memberTracker struct {
	users    map[string]*trackedUser // in the log, proposed to it, or unlogged
	unlogged int                     // number of users that are present but have had no live connection
	claimed  map[string]struct{}     // connections that gateways have reported since the last reconciliation; kept only while unlogged > 0
	removals removalQueue            // at most one entry per user
	synced   bool                    // the connection counts reflect the presence set
	enabled  bool                    // Settings.MemberEvents at the last sync

	proposed, committed uint64 // numbers of AddMember proposals
	expected            map[ackKey]struct{}
	held                []heldAck                 // in the order in which they were produced
	confirms            map[Gateway][]heldConfirm // in order of version
}

type trackedUser struct {
	name     string        // as in the log; see frame.Member.LoggedUser
	removeAt time.Duration // valid while conns is 0
	conns    int32
	outage   uint16 // number of the last outage before the user was added
	logged   bool   // is in the log, or proposed to it
	queued   bool   // has an entry in removals
}

// clientID is the user's key in memberTracker.users.
func (u *trackedUser) clientID() string {
	id, _ := frame.SplitLoggedUser(u.name)
	return id
}

// ackKey identifies the answer to a presence change.
type ackKey struct {
	to  Gateway
	req uint64
}

// heldAck is an answer that waits until a number of AddMember proposals are committed.
type heldAck struct {
	to     Gateway
	answer frame.ToGateway
	needs  uint64
}

// heldConfirm is a version of a gateway's registration that can be confirmed when a number of AddMember proposals are committed.
type heldConfirm struct{ version, needs uint64 }

// removal is a timer. It may fire before the user's removeAt, or after the user has returned.
type removal struct {
	at   time.Duration
	user *trackedUser
}

// removalQueue is a min-heap by time.
type removalQueue []removal

func (q removalQueue) Len() int           { return len(q) }
func (q removalQueue) Less(i, j int) bool { return q[i].at < q[j].at }
func (q removalQueue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *removalQueue) Push(x any)        { *q = append(*q, x.(removal)) }
func (q *removalQueue) Pop() any {
	last := len(*q) - 1
	r := (*q)[last]
	(*q)[last], *q = removal{}, (*q)[:last]
	return r
}

// idle reports whether the tracker can be discarded.
func (t *memberTracker) idle() bool {
	return t == nil || len(t.users) == 0 && t.committed == t.proposed && len(t.held) == 0
}

// nextRemoval returns when the next timer fires, or 0 if there is none.
func (t *memberTracker) nextRemoval() time.Duration {
	if t == nil || len(t.removals) == 0 {
		return 0
	}
	return t.removals[0].at
}

// scheduleRemoval starts the timer of a user without connections.
func (t *memberTracker) scheduleRemoval(u *trackedUser, at time.Duration) {
	u.removeAt = at
	if !u.queued {
		u.queued = true
		heap.Push(&t.removals, removal{at, u})
	}
}

// expectAck notes that the answer to a presence change has to pass holdAcks.
func (t *memberTracker) expectAck(to Gateway, req uint64) {
	if t == nil {
		return
	}
	if t.expected == nil {
		t.expected = make(map[ackKey]struct{})
	}
	t.expected[ackKey{to, req}] = struct{}{}
}

// holdAcks removes the answers to presence changes from effects until all earlier AddMember proposals are committed, and appends those that
// no longer have to wait. The answers keep their order. It is called after each batch of steps.
func (t *memberTracker) holdAcks(effects []Effect) []Effect {
	if t == nil {
		return effects
	}
	if len(t.expected) > 0 && (t.committed < t.proposed || len(t.held) > 0) {
		effects = slices.DeleteFunc(effects, func(e Effect) bool {
			answer, ok := e.Message.(*frame.Published)
			if !ok {
				return false
			}
			key := ackKey{e.To, answer.Req}
			if _, ok = t.expected[key]; ok {
				delete(t.expected, key)
				t.held = append(t.held, heldAck{e.To, answer, t.proposed})
			}
			return ok
		})
	}
	for len(t.held) > 0 && t.held[0].needs <= t.committed {
		effects = append(effects, Effect{To: t.held[0].to, Message: t.held[0].answer})
		t.held = t.held[1:]
	}
	if t.committed == t.proposed {
		t.expected, t.held, t.confirms = nil, nil, nil
	}
	return effects
}

// confirmable returns the latest version of a gateway's registration whose members are all committed, if that has not been returned
// before. Confirming earlier versions keeps a steady flow of new users from delaying all attaches indefinitely.
func (t *memberTracker) confirmable(g Gateway, latest uint64) (version uint64, ok bool) {
	if t == nil || t.committed == t.proposed {
		return latest, true
	}
	// A gateway that has dropped the channel in between starts its versions again.
	queue := slices.DeleteFunc(t.confirms[g], func(c heldConfirm) bool { return c.version > latest })
	switch last := len(queue) - 1; {
	case last >= 0 && queue[last].version == latest:
	case last >= 0 && queue[last].needs == t.proposed:
		queue[last].version = latest
	default:
		queue = append(queue, heldConfirm{latest, t.proposed})
	}
	for len(queue) > 0 && queue[0].needs <= t.committed {
		version, ok, queue = queue[0].version, true, queue[1:]
	}
	if t.confirms == nil {
		t.confirms = make(map[Gateway][]heldConfirm)
	}
	t.confirms[g] = queue
	return version, ok
}

// RestoreMembers tells a restored channel which users the log has. Those that turn out to have no connection are removed after the delay.
func (s *State) RestoreMembers(users []string) {
	t := &memberTracker{users: make(map[string]*trackedUser, len(users))}
	for _, name := range users {
		u := &trackedUser{name: name, logged: true}
		t.users[u.clientID()] = u
	}
	s.ownExtras().tracker = t
}

// membersStale reports whether the tracker has to be rebuilt from the presence set.
func (s *State) membersStale() bool {
	if s.tracker == nil {
		return s.profile.MemberEvents && s.present.Len() > 0
	}
	return !s.tracker.synced || s.tracker.enabled != s.profile.MemberEvents
}

// membersDue reports whether reconcileMembers has work to do.
func (s *State) membersDue(now Moment) bool {
	at := s.tracker.nextRemoval()
	return s.membersStale() || at > 0 && at <= now.Since || s.tracker != nil && len(s.tracker.claimed) > 0
}

// syncMembers creates the tracker, or rebuilds it after a takeover or a change of the settings. All presence events must have been emitted.
func (s *State) syncMembers(now Moment, effects []Effect) []Effect {
	if s.tracker == nil && s.profile.MemberEvents {
		s.ownExtras().tracker = &memberTracker{users: make(map[string]*trackedUser)}
	}
	if !s.membersStale() {
		return effects
	}
	t := s.tracker
	t.synced, t.enabled = true, s.profile.MemberEvents
	maps.DeleteFunc(t.users, func(_ string, u *trackedUser) bool { return !u.logged })
	t.unlogged = 0
	for _, u := range t.users {
		u.conns = 0
	}
	for _, m := range s.present.All() {
		effects = s.countConnection(now, m, effects)
	}
	for _, name := range slices.Sorted(maps.Keys(t.users)) {
		if u := t.users[name]; u.conns == 0 && !u.queued {
			t.scheduleRemoval(u, now.Since+s.profile.VacateDelay)
		}
	}
	return effects
}

// countConnection counts one connection of a user. With member events turned off, users that are already in the log are still followed until
// they leave.
func (s *State) countConnection(now Moment, m *frame.Member, effects []Effect) []Effect {
	t := s.tracker
	u := t.users[m.ClientID]
	if u == nil {
		if !t.enabled || m.ClientID == "" || len(s.name)+len(m.ClientID) > memberKeyMax {
			return effects
		}
		u = &trackedUser{name: strings.Clone(m.LoggedUser())}
		t.users[u.clientID()] = u
		t.unlogged++
	}
	u.conns++
	return s.logUser(now, u, m.ConnID, effects)
}

// logUser proposes AddMember if the log does not have the user and the connection is live. u may be nil.
func (s *State) logUser(now Moment, u *trackedUser, conn string, effects []Effect) []Effect {
	if u == nil || u.logged || !s.present.IsLive(conn) {
		return effects
	}
	u.logged, u.outage = true, now.Outage.Number
	s.tracker.unlogged--
	s.tracker.proposed++
	return append(effects, Effect{Propose: event.MemberAdded, User: u.name, TimeMs: now.UnixMs})
}

// claim notes that a gateway has reported a connection. A connection that resumes becomes live without any presence event.
func (t *memberTracker) claim(conn string) {
	if t == nil || t.unlogged == 0 {
		return
	}
	if t.claimed == nil {
		t.claimed = make(map[string]struct{})
	}
	t.claimed[conn] = struct{}{}
}

// logClaimed proposes AddMember for the unlogged users of the connections that have become live.
func (s *State) logClaimed(now Moment, effects []Effect) []Effect {
	t := s.tracker
	if t == nil || t.claimed == nil {
		return effects
	}
	for _, conn := range slices.Sorted(maps.Keys(t.claimed)) {
		for _, m := range s.present.MembersOf(conn) {
			effects = s.logUser(now, t.users[m.ClientID], conn, effects)
		}
	}
	t.claimed = nil
	return effects
}

// recordMembers applies changes of the presence set to the tracker.
func (s *State) recordMembers(now Moment, events []frame.Member, effects []Effect) []Effect {
	t := s.tracker
	if t == nil || !t.synced {
		return effects // syncMembers follows
	}
	for i := range events {
		switch m := &events[i]; m.Action {
		case frame.Enter:
			effects = s.countConnection(now, m, effects)
		case frame.Leave:
			t.uncountConnection(m.ClientID, now.Since+s.profile.VacateDelay)
		}
	}
	return effects
}

// uncountConnection removes one connection of a user. After the last one, a logged user is removed at the given time.
func (t *memberTracker) uncountConnection(user string, removeAt time.Duration) {
	u := t.users[user]
	if u == nil {
		return
	}
	switch u.conns--; {
	case u.conns > 0:
	case u.logged:
		t.scheduleRemoval(u, removeAt)
	default:
		delete(t.users, user)
		t.unlogged--
	}
}

// reconcileMembers proposes RemoveMember for the users whose delay has elapsed. After an outage, the delay of earlier users lasts until
// clients have had time to return.
func (s *State) reconcileMembers(now Moment, effects []Effect) []Effect {
	if s.membersStale() {
		effects = s.syncMembers(now, effects)
	}
	effects = s.logClaimed(now, effects)
	t := s.tracker
	for at := t.nextRemoval(); at > 0 && at <= now.Since; at = t.nextRemoval() {
		u := heap.Pop(&t.removals).(removal).user
		u.queued = false
		if u.outage != now.Outage.Number {
			u.removeAt = max(u.removeAt, now.Outage.Grace)
		}
		switch {
		case u.conns > 0: // returned within the delay
		case u.removeAt > now.Since:
			t.scheduleRemoval(u, u.removeAt)
		default:
			delete(t.users, u.clientID())
			effects = append(effects, Effect{Propose: event.MemberRemoved, User: u.name, TimeMs: now.UnixMs})
		}
	}
	return effects
}
