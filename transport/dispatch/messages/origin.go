package messages

import (
	"context"
	"fmt"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/transport/dispatch"
)

// origin is where a channel's untold messages begin when its owner does not know how far it was told: host.News explains the fields.
// The zero origin is the first message that is kept.
type origin struct{ prev, began string }

// newTapEntry begins at the position that was told. Without one it begins with what is in memory. A channel on disk may have older messages
// that are untold: its first turn finds out.
func newTapEntry(n *host.News) *tapEntry {
	switch {
	case n.Told != "":
		return &tapEntry{cursor: n.Told}
	case n.Began == "":
		return &tapEntry{cursor: n.Prev}
	}
	return &tapEntry{origin: origin{n.Prev, n.Began}}
}

// start settles where a turn begins to read. When the last message before those in memory was published in this ownership term, the queue heard of
// it and all before it were told, or the channel would still be in the queue with a position. When it is older, the owner before may have left
// it untold: then the disk says up to where messages were sent. If it does not know, everything on disk is sent again, which is better than to
// lose a message.
func (k *ruleWorker) start(ctx context.Context, turn *tapTurn) (frame.Refusal, error) {
	if turn.cursor != "" || turn.origin == (origin{}) {
		return frame.Accepted, nil
	}
	r, err := k.taps.cfg.Source.History(ctx, turn.app, turn.channel, frame.History{Until: turn.origin.prev, Backwards: true, Limit: 1, Raw: true})
	if err != nil || r.Refusal != frame.Accepted {
		return r.Refusal, err
	}
	begin := turn.origin.prev
	if len(r.Deliveries) > 0 && frame.SerialPosition(r.Deliveries[0].Serial) <= turn.origin.began {
		if begin = k.taps.cfg.Source.SentOnDisk(turn.app, turn.channel); begin == "" {
			return frame.Accepted, nil
		}
	}
	turn.cursor = begin
	k.taps.mu.Lock()
	defer k.taps.mu.Unlock()
	k.queue.advance(turn.tapKey, turn.cursor)
	return frame.Accepted, nil
}

// sinceSlack is by how much the clocks of nodes may differ: a new rule rather sends a message too many than one too few.
const sinceSlack = 10 * time.Second

// sinceOf is the Unix time in ms from which on publishes are for a rule; 0: all are. No rule was made later than now, whatever the clock of the
// node that made it said.
func sinceOf(r *dispatch.Rule, now time.Time) int64 {
	return max(min(r.Since, now.UnixMilli())-sinceSlack.Milliseconds(), 0)
}

// predates says whether a position is from before the rule was made. Then it is that of other rules, and older publishes behind it are not for
// this one.
func (k *ruleWorker) predates(position string) bool { return position < fmt.Sprintf("%014d", k.since) }

// missed says whether publishes since the rule was made are gone. first is the answer to a question for the oldest that is left. What other
// rules missed before is no gap for this one.
func (k *ruleWorker) missed(first *frame.HistoryResult) bool {
	if len(first.Deliveries) > 0 {
		return !k.predates(first.Deliveries[0].Prev)
	}
	return first.Serial == "" || !k.predates(first.Serial)
}
