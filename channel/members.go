package channel

import (
	"container/heap"
	"maps"
	"slices"
	"strings"
	"time"

	"innkeeper/channel/frame"
)

// memberKeyMax bounds the length of a channel name and a user together. The log accepts no more, and no dialect allows as much.
const memberKeyMax = 8000

// memberLedger folds a channel's presence set by user, and keeps the member set in the partition log equal to the result. It proposes
// AddMember for a user's first connection, and RemoveMember when the user has had none for the vacate delay.
//
// The log takes a partition's proposals in order, so the ledger tracks the state after all of its proposals and never waits for one. Only
// acknowledgments wait: a client's enter, or an attach that carries a member, is confirmed after its AddMember is committed.
type memberLedger struct {
	users    map[string]*ledgerUser // in the log, or proposed to it
	removals removalQueue           // at most one entry per user
	synced   bool                   // the connection counts reflect the presence set
	enabled  bool                   // Settings.MemberEvents at the last sync

	proposed, committed uint64 // numbers of AddMember proposals
	expected            map[ackKey]struct{}
	held                []heldAck                 // in the order in which they were produced
	confirms            map[Gateway][]heldConfirm // in order of version
}

type ledgerUser struct {
	name     string
	removeAt time.Duration // valid while conns is 0
	conns    int32
	outage   uint16 // number of the last outage before the user was added
	queued   bool   // has an entry in removals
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
	user *ledgerUser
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

// idle reports whether the ledger can be discarded.
func (l *memberLedger) idle() bool {
	return l == nil || len(l.users) == 0 && l.committed == l.proposed && len(l.held) == 0
}

// nextRemoval returns when the next timer fires, or 0 if there is none.
func (l *memberLedger) nextRemoval() time.Duration {
	if l == nil || len(l.removals) == 0 {
		return 0
	}
	return l.removals[0].at
}

// scheduleRemoval starts the timer of a user without connections.
func (l *memberLedger) scheduleRemoval(u *ledgerUser, at time.Duration) {
	u.removeAt = at
	if !u.queued {
		u.queued = true
		heap.Push(&l.removals, removal{at, u})
	}
}

// expectAck notes that the answer to a presence change has to pass holdAcks.
func (l *memberLedger) expectAck(to Gateway, req uint64) {
	if l == nil {
		return
	}
	if l.expected == nil {
		l.expected = make(map[ackKey]struct{})
	}
	l.expected[ackKey{to, req}] = struct{}{}
}

// holdAcks removes the answers to presence changes from effects until all earlier AddMember proposals are committed, and appends those that
// no longer have to wait. The answers keep their order. It is called after each batch of steps.
func (l *memberLedger) holdAcks(effects []Effect) []Effect {
	if l == nil {
		return effects
	}
	if len(l.expected) > 0 && (l.committed < l.proposed || len(l.held) > 0) {
		effects = slices.DeleteFunc(effects, func(e Effect) bool {
			answer, ok := e.Message.(*frame.Published)
			if !ok {
				return false
			}
			key := ackKey{e.To, answer.Req}
			if _, ok = l.expected[key]; ok {
				delete(l.expected, key)
				l.held = append(l.held, heldAck{e.To, answer, l.proposed})
			}
			return ok
		})
	}
	for len(l.held) > 0 && l.held[0].needs <= l.committed {
		effects = append(effects, Effect{To: l.held[0].to, Message: l.held[0].answer})
		l.held = l.held[1:]
	}
	if l.committed == l.proposed {
		l.expected, l.held, l.confirms = nil, nil, nil
	}
	return effects
}

// confirmable returns the latest version of a gateway's registration whose members are all committed, if that has not been returned
// before. Confirming earlier versions keeps a steady flow of new users from delaying all attaches indefinitely.
func (l *memberLedger) confirmable(g Gateway, latest uint64) (version uint64, ok bool) {
	if l == nil || l.committed == l.proposed {
		return latest, true
	}
	// A gateway that has dropped the channel in between starts its versions again.
	queue := slices.DeleteFunc(l.confirms[g], func(c heldConfirm) bool { return c.version > latest })
	switch last := len(queue) - 1; {
	case last >= 0 && queue[last].version == latest:
	case last >= 0 && queue[last].needs == l.proposed:
		queue[last].version = latest
	default:
		queue = append(queue, heldConfirm{latest, l.proposed})
	}
	for len(queue) > 0 && queue[0].needs <= l.committed {
		version, ok, queue = queue[0].version, true, queue[1:]
	}
	if l.confirms == nil {
		l.confirms = make(map[Gateway][]heldConfirm)
	}
	l.confirms[g] = queue
	return version, ok
}

// RestoreMembers tells a restored channel which users the log has. Those that turn out to have no connection are removed after the delay.
func (s *State) RestoreMembers(users []string) {
	l := &memberLedger{users: make(map[string]*ledgerUser, len(users))}
	for _, name := range users {
		l.users[name] = &ledgerUser{name: name}
	}
	s.ownExtras().ledger = l
}

// membersStale reports whether the ledger has to be rebuilt from the presence set.
func (s *State) membersStale() bool {
	if s.ledger == nil {
		return s.profile.MemberEvents && s.present.len() > 0
	}
	return !s.ledger.synced || s.ledger.enabled != s.profile.MemberEvents
}

// membersDue reports whether reconcileMembers has work to do.
func (s *State) membersDue(now Moment) bool {
	at := s.ledger.nextRemoval()
	return s.membersStale() || at > 0 && at <= now.Since
}

// syncMembers creates the ledger, or rebuilds it after a takeover or a change of the settings. All presence events must have been emitted.
func (s *State) syncMembers(now Moment, effects []Effect) []Effect {
	if s.ledger == nil && s.profile.MemberEvents {
		s.ownExtras().ledger = &memberLedger{users: make(map[string]*ledgerUser)}
	}
	if !s.membersStale() {
		return effects
	}
	l := s.ledger
	l.synced, l.enabled = true, s.profile.MemberEvents
	for _, u := range l.users {
		u.conns = 0
	}
	for _, m := range s.present.all() {
		effects = s.countConnection(now, m.ClientID, effects)
	}
	for _, name := range slices.Sorted(maps.Keys(l.users)) {
		if u := l.users[name]; u.conns == 0 && !u.queued {
			l.scheduleRemoval(u, now.Since+s.profile.VacateDelay)
		}
	}
	return effects
}

// countConnection counts one connection of a user, and proposes AddMember if the log does not have the user. With member events turned off,
// users that are already in the log are still followed until they leave.
func (s *State) countConnection(now Moment, user string, effects []Effect) []Effect {
	l := s.ledger
	u := l.users[user]
	if u == nil {
		if !l.enabled || user == "" || len(s.name)+len(user) > memberKeyMax {
			return effects
		}
		u = &ledgerUser{name: strings.Clone(user), outage: now.Outage.Number}
		l.users[u.name] = u
		l.proposed++
		effects = append(effects, Effect{Propose: AddMember, User: u.name, TimeMs: now.UnixMs})
	}
	u.conns++
	return effects
}

// recordMembers applies changes of the presence set to the ledger.
func (s *State) recordMembers(now Moment, events []frame.Member, effects []Effect) []Effect {
	l := s.ledger
	if l == nil || !l.synced {
		return effects // syncMembers follows
	}
	for i := range events {
		switch m := &events[i]; m.Action {
		case frame.Enter:
			effects = s.countConnection(now, m.ClientID, effects)
		case frame.Leave:
			if u := l.users[m.ClientID]; u != nil {
				if u.conns--; u.conns == 0 {
					l.scheduleRemoval(u, now.Since+s.profile.VacateDelay)
				}
			}
		}
	}
	return effects
}

// reconcileMembers proposes RemoveMember for the users whose delay has elapsed. After an outage, the delay of earlier users lasts until
// clients have had time to return.
func (s *State) reconcileMembers(now Moment, effects []Effect) []Effect {
	if s.membersStale() {
		effects = s.syncMembers(now, effects)
	}
	l := s.ledger
	for at := l.nextRemoval(); at > 0 && at <= now.Since; at = l.nextRemoval() {
		u := heap.Pop(&l.removals).(removal).user
		u.queued = false
		if u.outage != now.Outage.Number {
			u.removeAt = max(u.removeAt, now.Outage.Grace)
		}
		switch {
		case u.conns > 0: // returned within the delay
		case u.removeAt > now.Since:
			l.scheduleRemoval(u, u.removeAt)
		default:
			delete(l.users, u.name)
			effects = append(effects, Effect{Propose: RemoveMember, User: u.name, TimeMs: now.UnixMs})
		}
	}
	return effects
}
