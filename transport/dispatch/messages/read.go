package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/event"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/host"
	"innkeeper/channel/serial"
	"innkeeper/transport/dispatch"
)

// readMax is how many publishes a job reads from one channel.
const readMax = 100

// read returns the undelivered items of a channel, and notes in the task where they end.
func (j *job) read(t *task) ([]dispatch.Item, error) {
	ctx, cancel := context.WithTimeout(j.session.Ctx, j.Rule.Timeout)
	defer cancel()
	switch {
	case j.source == channel.SourceHistory && t.channel == allChannels:
		j.app.mu.Lock()
		defer j.app.mu.Unlock()
		if j.marker.restore == (event.Restore{}) {
			if j.marker.membersLost {
				return []dispatch.Item{j.olderMembersGap()}, nil
			}
			return []dispatch.Item{j.session.Sink.Gap("", strconv.FormatInt(j.Rule.Resumed, 10), "the rule was disabled for too long")}, nil
		}
		return []dispatch.Item{j.session.Sink.RestoreGap(j.marker.restore)}, nil
	case j.source == channel.SourceHistory:
		return j.readHistory(ctx, t)
	case t.channel == allChannels:
		return []dispatch.Item{j.session.Sink.CountsGap(j.cfg.Clock.Now().UnixMilli())}, nil
	}
	r, err := j.cfg.Source.Query(ctx, j.Rule.App, t.channel)
	if err := readError(r.Refusal, err); err != nil {
		return nil, err
	}
	t.counts, t.discarded = r.Counts, t.skip
	if t.skip {
		return nil, nil
	}
	return []dispatch.Item{j.session.Sink.Occupancy(t.channel, j.cfg.Clock.Now().UnixMilli(), r.Active, &r.Counts)}, nil
}

func readError(refusal frame.Refusal, err error) error {
	if err == nil && refusal != frame.Accepted {
		return fmt.Errorf("the channel refused the read: %v", refusal)
	}
	return err
}

var errMoved = errors.New("the channel has moved")

// history reads a channel. If the term has ended meanwhile, another node may have answered, which hides what it stores only for rules. The
// channel can be back before the job ends, so such an answer must not become a gap item or a cursor.
func (j *job) history(ctx context.Context, t *task, q frame.History) (frame.HistoryResult, error) {
	q.Raw, q.ForRule = true, true
	r, err := j.cfg.Source.History(ctx, j.Rule.App, t.channel, q)
	j.app.mu.Lock()
	defer j.app.mu.Unlock()
	if !j.queue.owns(t.channel) || j.queue.entries[t.channel].epoch != t.epoch {
		return r, errMoved
	}
	return r, readError(r.Refusal, err)
}

func (j *job) readHistory(ctx context.Context, t *task) ([]dispatch.Item, error) {
	since, err := j.start.await(ctx)
	if err != nil {
		return nil, err
	}
	nowMs := j.cfg.Clock.Now().UnixMilli()
	if since > nowMs { // the clock has just gone back, and package rules is about to correct the start
		j.start.excludeBefore(since, nowMs, j.peaks)
		since = nowMs - serial.AheadTolerance.Milliseconds()
	}
	if err := j.findCursor(ctx, t); err != nil {
		return nil, err
	}
	if err := j.findOwnPosition(t); err != nil {
		return nil, err
	}
	q, sink := frame.History{After: t.cursor, Limit: readMax, Of: kindOf(j.Rule.Source)}, j.session.Sink
	if predates(t.cursor, since) {
		q.StartMs = since
	}
	r, err := j.history(ctx, t, q)
	if err != nil {
		return nil, err
	}
	atEnd := t.cursor == frame.SerialPosition(r.Serial) // a channel that was loaded from disk cannot confirm that position, but nothing follows it
	gap := !r.Complete && t.cursor != "" && !atEnd
	if gap && predates(t.cursor, since) {
		oldest, err := j.history(ctx, t, frame.History{StartMs: since, Limit: 1})
		if err != nil {
			return nil, err
		}
		gap = missed(&oldest, since)
	}
	first, last := r.Serial, r.Serial
	if n := len(r.Deliveries); n > 0 {
		first = r.Deliveries[0].Serial
		if r.More {
			last = r.Deliveries[n-1].Serial
		}
	}
	t.end, t.more = frame.SerialPosition(last), r.More
	own := j.passForeign(t, r.Deliveries)
	gap = gap && len(own) == len(r.Deliveries) // otherwise it is older than the rule too
	own = withoutDisplaced(own, since, nowMs)
	if serialMs := j.start.serialMs.Load(); serialMs != 0 {
		own = fromSerial(own, since, serialMs)
	}
	items := sink.Deliveries(own, t.split)
	if gap && (!t.omitGap || len(items) == 0) {
		marker := sink.Gap(t.channel, t.cursor, "")
		marker.Rename(marker.ID + "-" + first) // a gap that has grown since it was accepted gets another ID
		items = slices.Insert(items, 0, marker)
	}
	items, err = j.withMembersGap(t, items)
	if err != nil {
		return nil, err
	}
	if t.lastItem != "" {
		items = items[slices.IndexFunc(items, func(it dispatch.Item) bool { return it.ID == t.lastItem })+1:]
	}
	j.replacePassed(t, items)
	return items, nil
}

// kindOf returns the publishes that a rule with a source reads.
func kindOf(source string) frame.Of {
	if source == dispatch.SourceChannelPresence {
		return frame.OnlyPresence
	}
	return frame.OnlyMessages
}

// origin says where the undelivered messages of a persisted channel begin if its owner has no position. See host.Change for the fields.
// The zero origin is the oldest retained message.
type origin struct {
	prev, began string
	spilled     bool // the channel may have left the queue with undelivered messages
}

// firstPosition begins at the stored position, or else with the messages in memory. For a persisted channel, findCursor decides.
func firstPosition(c *host.Change) position {
	switch {
	case c.Delivered != "":
		return position{cursor: c.Delivered}
	case c.Began == "":
		return position{cursor: c.Prev}
	}
	return position{origin: origin{prev: c.Prev, began: c.Began}}
}

// findCursor resolves an origin. If the last message before those in memory was published in this ownership term, it was delivered, or the
// channel would still be in the queue with a cursor. If it is older, the previous owner may have left it undelivered, and the disk has the
// position. If the disk has none, all stored messages are sent again, which is better than losing one.
func (j *job) findCursor(ctx context.Context, t *task) error {
	if t.cursor != "" || t.origin == (origin{}) {
		return nil
	}
	r, err := j.history(ctx, t, frame.History{Until: t.origin.prev, Backwards: true, Limit: 1})
	if err != nil {
		return err
	}
	stored := j.cfg.Source.SentOnDisk(j.Rule.App, t.channel)
	switch {
	case len(r.Deliveries) == 0:
		t.cursor = cmp.Or(stored, t.origin.prev)
	case t.origin.spilled && stored != "", frame.SerialPosition(r.Deliveries[0].Serial) <= t.origin.began:
		t.cursor = stored
	default: // the disk can be a second behind
		t.cursor = max(stored, t.origin.prev)
	}
	j.app.mu.Lock()
	defer j.app.mu.Unlock()
	j.queue.advance(t.channel, t.cursor)
	return nil
}

// sinceSlack allows for the differences between the clocks of nodes, so that a new rule misses no message.
const sinceSlack = 10 * time.Second

// SinceOf returns the Unix time in ms of the oldest publish that a rule may deliver, or 0. No rule was created later than now, whatever the
// clock of the node that created it showed.
func SinceOf(r *dispatch.Rule, now time.Time) int64 {
	return max(min(r.Since, now.UnixMilli())-sinceSlack.Milliseconds(), 0)
}

// predates reports whether a position is from before the rule was created. It is then the position of other rules.
func predates(position string, since int64) bool { return position < fmt.Sprintf("%014d", since) }

// withoutDisplaced omits the publishes from before the rule was created, if predates cannot recognize them because of a wrong date. Those
// that precede such a publish are older still, whatever their date.
func withoutDisplaced(list []*frame.Delivery, since, nowMs int64) []*frame.Delivery {
	if len(list) == 0 || !serial.Parse(list[len(list)-1].Serial).AheadOf(nowMs) {
		return list
	}
	for i, d := range slices.Backward(list) {
		if history.DisplacedPast(d, since, nowMs) {
			return list[i+1:]
		}
	}
	return list
}

// fromSerial omits the older publishes for a rule with dispatch.Start.SerialMs. Such a rule knows that its start and the times of displaced
// publishes come from the same clock. A serial near the start is kept, because its owner may not have recorded a lower floor yet.
func fromSerial(list []*frame.Delivery, since, serialMs int64) []*frame.Delivery {
	for i, d := range slices.Backward(list) {
		at := serial.Parse(d.Serial)
		older := at.AheadOf(since) && at.UnixMs() < serialMs
		if history.IsDisplaced(d) {
			older = d.TimeMs < since
		}
		if older {
			return list[i+1:]
		}
	}
	return list
}

// missed reports whether publishes since the creation of the rule have expired, given the oldest one that is left.
func missed(oldest *frame.HistoryResult, since int64) bool {
	if len(oldest.Deliveries) > 0 {
		return !predates(oldest.Deliveries[0].Prev, since)
	}
	return oldest.Serial == "" || !predates(oldest.Serial, since)
}
