package gateway

import (
	"slices"
	"time"

	"innkeeper/channel/frame"
)

// MaxRewind is the most messages that a rewind delivers. A client that asks for more is told if there would have been more.
const MaxRewind = 100

// Rewind asks for the messages that were published just before an attach.
type Rewind struct {
	Messages int           // the latest so many, at least 1
	Age      time.Duration // if not 0, only those that are at most this old
}

func (r *Rewind) limit() int { return min(r.Messages, MaxRewind) }

func (r *Rewind) query(now time.Time) frame.History {
	q := frame.History{Backwards: true, Limit: r.limit(), Of: frame.OnlyMessages}
	if r.Age > 0 {
		q.StartMs = now.Add(-r.Age).UnixMilli()
	}
	return q
}

// selectFrom returns the deliveries to send, oldest first, and their number of messages. truncated means that the client asked for more
// and that there are more.
func (r *Rewind) selectFrom(result *frame.HistoryResult) (deliveries []*frame.Delivery, messages int, truncated bool) {
	more := result.More
	for _, d := range result.Deliveries { // newest first
		n := len(d.Messages)
		if excess := messages + n - r.limit(); excess > 0 {
			if more = true; excess >= n {
				break
			}
			d, n = lastMessages(d, n-excess), n-excess
		}
		messages += n
		deliveries = append(deliveries, d)
	}
	slices.Reverse(deliveries)
	return deliveries, messages, more && messages < r.Messages
}
