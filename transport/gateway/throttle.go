package gateway

import (
	"slices"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/limits"
)

// pauseFor is how long an attachment receives nothing after its connection has exceeded the outbound rate.
const pauseFor = time.Second

// throttler applies the limit on messages per second to a connection. It pauses the attachment that exceeds it, and afterwards tells
// the client that it has missed messages.
type throttler struct {
	sender  *sender
	members *memberSyncer

	pauses []*pause // ordered by their end
}

type pause struct {
	attachment *attachment // nil if the pause was ended early
	until      time.Time
}

// allow reports whether an attachment may receive a delivery, and adds it to usage if so.
func (t *throttler) allow(a *attachment, d *frame.Delivery, usage *outboundUsage) bool {
	if usage.rateLimit > 0 && !t.take(a, d, usage.rateLimit) {
		return false
	}
	usage.add(d)
	return true
}

func (t *throttler) take(a *attachment, d *frame.Delivery, limit int64) bool {
	limiter := &a.conn.limiter
	if limiter.allowOutbound(a.conn.g.started, max(len(d.Messages), len(d.Presence)), limit) {
		return true
	}
	limiter.gate.Refuse(limits.ConnectionOutRate)
	a.pause = &pause{a, time.Now().Add(pauseFor)}
	t.pauses = append(t.pauses, a.pause)
	return false
}

// tick ends the pauses that are over.
func (t *throttler) tick(now time.Time) {
	n := 0
	for ; n < len(t.pauses) && !now.Before(t.pauses[n].until); n++ {
		// A pending attachment learns of the loss from the answer to its request.
		if a := t.pauses[n].attachment; a != nil && !a.pending {
			t.sender.reattached(a, a.position())
			t.members.sync(a)
		}
	}
	if t.pauses = slices.Delete(t.pauses, 0, n); len(t.pauses) == 0 {
		t.pauses = nil
	}
}

// endPause lets deliveries flow again. The caller must report the loss, or replay what was left out.
func (a *attachment) endPause() {
	if a.pause != nil {
		a.pause.attachment, a.pause = nil, nil
	}
}
