package messages

import (
	"slices"
	"time"

	"innkeeper/transport/dispatch/internal/policy"
)

// rejectionTracker tells a target that is down from one that refuses the messages of some channel. The first makes the whole queue wait, the second
// only that channel. Channels of a refused request are sent alone until they are accepted, so that the others get through.
type rejectionTracker struct {
	unsure bool      // since the target accepted something, it refused a channel that it had not refused before
	last   tapKey    // the channel that was refused last, if it was alone
	apart  []tapRest // refused channels, by time
}

// credit takes in what was accepted.
func (q *tapQueue) credit(turns []tapDone) {
	for i := range turns {
		d := &turns[i]
		q.unsure = q.unsure && !d.accepted
		if e := q.entries[d.tapKey]; e != nil && (d.ok || d.accepted) {
			e.refused, e.noted = 0, false // another message is the first now
		}
	}
}

// blame counts the refusals of channels. It returns the one that was refused alone, and not for the first time, unless others were, too:
// then the target may be down.
func (q *tapQueue) blame(turns []tapDone) *tapEntry {
	var only *tapEntry
	var key tapKey
	n, fresh := 0, false
	for i := range turns {
		if e := q.entries[turns[i].tapKey]; e != nil && turns[i].refused {
			fresh = fresh || e.refused == 0
			e.refused++
			only, key = e, turns[i].tapKey
			n++
		}
	}
	if n != 1 {
		only, key = nil, tapKey{}
	}
	if fresh || q.unsure && q.last != key {
		only = nil
	}
	q.unsure, q.last = q.unsure || fresh, key
	return only
}

// refusedOf is the channel that was refused.
func refusedOf(turns []tapDone) string {
	for i := range turns {
		if turns[i].refused {
			return turns[i].channel
		}
	}
	return ""
}

// setApart has a channel wait for its next attempt while the others go on.
func (q *tapQueue) setApart(now time.Time, key tapKey, e *tapEntry) {
	e.rested, e.clear = true, now.Add(policy.Backoff(e.refused, 1)) // without jitter most are appended
	i, _ := slices.BinarySearchFunc(q.apart, e.clear, func(r tapRest, at time.Time) int { return r.until.Compare(at) })
	q.apart = slices.Insert(q.apart, i, tapRest{key, e.clear})
}

// pardon forgets all refusals: the target may be another.
func (q *tapQueue) pardon(now time.Time) {
	q.failures, q.hold, q.unsure = 0, policy.Breaker{}, false
	for _, e := range q.entries {
		e.refused, e.noted, e.large, e.split, e.bare = 0, false, oversized{}, "", false
	}
	for i := range q.apart {
		if e := q.entries[q.apart[i].key]; e != nil && e.clear.Equal(q.apart[i].until) {
			e.clear = now
		}
		q.apart[i].until = now
	}
}
