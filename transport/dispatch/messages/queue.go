package messages

import (
	"cmp"
	"slices"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/transport/dispatch/internal/policy"
)

// tapKey is a channel of an app.
type tapKey struct{ app, channel string }

// tapEntry is a channel with something to tell to one rule.
type tapEntry struct {
	part   uint32
	epoch  uint64
	cursor string // position up to which this rule was told; "": unknown
	partly string // id of the last item behind it that was accepted; "": none
	origin origin
	what   channel.RuleSources
	queued bool
	busy   bool      // in flight
	over   bool      // the tenure ended while it was
	rested bool      // it was told a moment ago, and is in resting, or it is in owed
	clear  time.Time // not before: see tapQueue.await and rejectionTracker

	refused int  // requests in a row
	noted   bool // the log says so
	large   oversized
	split   string // serial of a publish that is told message by message, as it is too large for one item; "": none
	bare    bool   // the next turn leaves out the gap that it begins with: see telling.passes
}

// tapRest is a channel that is not told again before a time.
type tapRest struct {
	key   tapKey
	until time.Time
}

// tapTurn is a channel whose news are to be told now.
type tapTurn struct {
	tapKey
	part   uint32
	epoch  uint64
	cursor string
	partly string // of a tapDone: behind told
	origin origin
	what   channel.RuleSources
	split  string // of a tapEntry
	skip   string // id of an item that is too large for the target; "": none

	refusals int  // of requests in a row, before this turn
	bare     bool // of a tapEntry
}

// tapDone is how a turn ended.
type tapDone struct {
	tapTurn
	told string // position up to which it was told now
	more bool   // there is more behind it
	ok   bool   // all that was read was accepted

	accepted, refused bool // a request with something of it
	size              verdict
	passes            bool // the next turn is bare

	counts frame.Counts // that were read, of a turn that tells them
}

// tapQueue is what there is to know about telling one rule's target: which channels have news, how far each was told,
// what is in flight, when to try again. A channel has one turn at a time, so its news stay in order. It is pure: it is told
// the time and what happened, and asked what to do.
type tapQueue struct {
	lanes    int           // turns in flight at most, each with one request at a time
	turns    int           // channels in a turn at most
	rest     time.Duration // least time between two turns of a channel; 0: none
	slow     time.Duration // how long the target may work on a request that was given up; 0: it is not slow
	entries  map[tapKey]*tapEntry
	ready    []tapKey
	resting  []tapRest // by time
	owed     []tapRest // by time; see await
	inFlight int       // turns
	failures int       // in a row
	retryAt  time.Time // not before; then one request at a time until one is accepted
	jumped   bool      // the last of these was out of order: see prefer
	hold     policy.Breaker
	rejectionTracker
	crowd
}

func newTapQueue(lanes, turns int, rest time.Duration) *tapQueue {
	return &tapQueue{lanes: lanes, turns: turns, rest: rest, entries: make(map[tapKey]*tapEntry), crowd: crowd{most: tapChannelsMax}}
}

// news takes in that a channel has some.
func (q *tapQueue) news(n *host.News, what channel.RuleSources) {
	key := tapKey{n.App, n.Name}
	e := q.entries[key]
	switch {
	case e == nil:
		e = newTapEntry(n)
		q.entries[key] = e
	case e.epoch == n.Epoch && n.Began == "" && q.idle(key):
		// The target has all earlier messages. With an older cursor, those that expired would look like a gap. On disk they did not expire.
		e.cursor = max(e.cursor, n.Prev)
	}
	if n.Epoch < e.epoch {
		return
	}
	e.part, e.epoch, e.over = n.Part, n.Epoch, false
	e.cursor = max(e.cursor, n.Told)
	e.what |= what
	q.enqueue(key, e)
}

// await has a channel wait that the owner before may still have been telling. A slow target is sent it when it must have finished what it
// was sent, for the reason that overlap gives.
func (q *tapQueue) await(now time.Time, key tapKey) {
	e := q.entries[key]
	if q.slow == 0 || e == nil || e.busy {
		return
	}
	e.queued, e.rested, e.clear = false, true, now.Add(q.slow)
	q.owed = append(q.owed, tapRest{key, e.clear})
}

// rise queues the channels of a list whose time has come.
func (q *tapQueue) rise(now time.Time, list []tapRest) []tapRest {
	for len(list) > 0 && !now.Before(list[0].until) {
		key := list[0].key
		list = list[1:]
		if e := q.entries[key]; e != nil && e.rested && !now.Before(e.clear) {
			e.rested = false
			q.keep(key, e)
		}
	}
	return list
}

func (q *tapQueue) enqueue(key tapKey, e *tapEntry) {
	if !e.queued && !e.busy && !e.rested {
		e.queued = true
		q.ready = append(q.ready, key)
	}
}

// end forgets the channels of a tenure that is over.
func (q *tapQueue) end(part uint32, epoch uint64) {
	for key, e := range q.entries {
		if e.part != part || e.epoch > epoch {
			continue
		}
		if e.over = e.busy; !e.busy {
			delete(q.entries, key) // in ready it is passed over
		}
	}
}

// next returns the channels of a turn that is to begin now; none when there is nothing to do.
func (q *tapQueue) next(now time.Time) []tapTurn {
	q.resting, q.owed, q.apart = q.rise(now, q.resting), q.rise(now, q.owed), q.rise(now, q.apart)
	if q.inFlight >= q.lanes || q.failures > 0 && (q.inFlight > 0 || now.Before(q.retryAt)) || !q.hold.Allows(now, q.inFlight) {
		return nil
	}
	most := q.turns
	if q.failures > 0 {
		most = 1
		q.prefer()
	}
	var turns []tapTurn
	for len(q.ready) > 0 && len(turns) < most {
		key := q.ready[0]
		e := q.entries[key]
		if e != nil && e.queued && e.refused > 0 {
			if most = 1; turns != nil {
				break // it has the next turn for itself
			}
		}
		q.ready = q.ready[1:]
		if e == nil || !e.queued {
			continue
		}
		turns = append(turns, tapTurn{key, e.part, e.epoch, e.cursor, e.partly, e.origin, e.what, e.split, e.large.skip(now), e.refused, e.bare})
		e.queued, e.busy, e.what = false, true, 0
	}
	if len(q.ready) == 0 {
		q.ready = nil
	}
	if turns != nil {
		q.inFlight++
	}
	return turns
}

// prefer moves the first channel that was never refused to the front of the queue. While the target refuses everything it gets one request per
// backoff, and such a channel is the most likely to be accepted. Every second attempt keeps the order, so that a stream of new channels that
// are refused cannot starve those that wait.
func (q *tapQueue) prefer() {
	i := slices.IndexFunc(q.ready, func(key tapKey) bool {
		e := q.entries[key]
		return e != nil && e.queued && e.refused == 0
	})
	if q.jumped = i > 0 && !q.jumped; q.jumped {
		key := q.ready[i]
		copy(q.ready[1:i+1], q.ready[:i])
		q.ready[0] = key
	}
}

// advance takes in how far a channel was told while its turn goes on.
func (q *tapQueue) advance(key tapKey, told string) {
	if e := q.entries[key]; e != nil {
		e.cursor = max(e.cursor, told)
	}
}

// over says whether a channel whose turn goes on is another owner's business by now.
func (q *tapQueue) over(key tapKey) bool {
	e := q.entries[key]
	return e == nil || e.over
}

// done takes in how a turn ended. failure is why the target did not accept all of it. blamed is the channel that is the reason, nil when it
// seems to be the target.
func (q *tapQueue) done(now time.Time, turns []tapDone, failure error, jitter float64) (blamed *tapEntry) {
	q.inFlight--
	q.credit(turns)
	if anyAccepted(turns) { // a turn may have had nothing to send
		q.failures, q.jumped = 0, false
		q.hold.Accepted(now)
	}
	if failure != nil {
		asked := q.hold.Refused(now, failure, policy.MaxMessagePause)
		if blamed = q.blame(turns); asked || blamed == nil {
			blamed = nil
			q.failures++
			q.retryAt = now.Add(policy.Backoff(q.failures, jitter))
		}
		if asked {
			q.retryAt = q.hold.Until
		}
		turns = append(turns[1:len(turns):len(turns)], turns[0]) // one that is never accepted must not keep the others from their turn
	}
	for _, d := range turns {
		e := q.entries[d.tapKey]
		if e == nil {
			continue
		}
		e.busy = false
		if e.over {
			delete(q.entries, d.tapKey)
			continue
		}
		e.split = cmp.Or(d.size.split, e.split)
		if d.accepted && d.skip == "" || d.ok && !d.more {
			e.large = oversized{} // the target took what was too large, or all there was behind its gap
		}
		e.large.refused(now, d.size)
		e.cursor, e.partly, e.bare = max(e.cursor, d.told), d.partly, d.passes
		if !d.ok || d.more {
			e.what |= d.what
		}
		if e == blamed {
			q.setApart(now, d.tapKey, e)
			continue
		}
		if q.rest > 0 && d.ok {
			e.rested = true
			q.resting = append(q.resting, tapRest{d.tapKey, now.Add(q.rest)})
			continue
		}
		q.keep(d.tapKey, e)
	}
	return blamed
}

// anyAccepted says whether the target accepted a request.
func anyAccepted(turns []tapDone) bool {
	return slices.ContainsFunc(turns, func(d tapDone) bool { return d.accepted })
}

// inBackoff says whether something waits since the target refused it.
func (q *tapQueue) inBackoff() bool {
	return q.failures > 0 && (q.inFlight > 0 || len(q.ready) > 0) || len(q.apart) > 0
}

// keep queues a channel that has something to tell. One that has not is forgotten where there is no position to remember;
// else it is idle until forget.
func (q *tapQueue) keep(key tapKey, e *tapEntry) {
	switch {
	case e.what != 0:
		q.enqueue(key, e)
	case q.rest > 0:
		delete(q.entries, key)
	}
}

// idle says whether there is nothing to tell of a channel.
func (q *tapQueue) idle(key tapKey) bool {
	e := q.entries[key]
	return e == nil || e.what == 0 && !e.busy
}

// forget drops an idle channel: its position is kept elsewhere.
func (q *tapQueue) forget(key tapKey) { delete(q.entries, key) }

// told is how far a channel was told, where that is remembered here.
func (q *tapQueue) told(key tapKey) (cursor string, known bool) {
	if e := q.entries[key]; e != nil {
		return e.cursor, true
	}
	return "", false
}

// wake is when next may have something to do without anything else happening; the zero time if never.
func (q *tapQueue) wake() time.Time {
	var at time.Time
	if q.inFlight == 0 && len(q.ready) > 0 {
		if q.failures > 0 {
			at = q.retryAt
		}
		if q.hold.Open && q.hold.Until.After(at) {
			at = q.hold.Until
		}
	}
	for _, list := range [][]tapRest{q.resting, q.owed, q.apart} {
		if len(list) > 0 && (at.IsZero() || list[0].until.Before(at)) {
			at = list[0].until
		}
	}
	return at
}
