package checker

import (
	"fmt"
	"slices"
	"time"
)

// Publication is a numbered message at its position in a Centrifugo stream.
type Publication struct {
	Number int // unique within a run
	Epoch  string
	Offset uint64
}

// StreamPublish is an acknowledged publish through Centrifugo's server API.
type StreamPublish struct {
	Publication
	Channel     string
	Sent, Acked time.Time // Sent is the time of the first attempt
}

// Subscription is a period in which a Centrifugo client was entitled to every publication of a channel. It starts with a subscribe reply
// that has no "recovered: true", and continues through all replies that have.
type Subscription struct {
	Client, Channel string
	Began           time.Time // the first reply was received
	Epoch           string    // position in the first reply
	Offset          uint64
	Received        []Publication // live and recovered, with the epoch that the client had then
	Recoveries      []Recovery
}

// Recovery is a subscribe reply with "recovered: true".
type Recovery struct {
	Asked    time.Time
	Epoch    string
	Received int // length of Subscription.Received after the reply
}

// Streams is what Centrifugo publishers and subscribers observed.
type Streams struct {
	Publishes     []StreamPublish
	Subscriptions []Subscription
}

// Check verifies that "recovered: true" never hides a gap or a duplicate, and that no offset is reused within an epoch (G7).
func (s *Streams) Check() (found []Violation) {
	type position struct {
		channel, epoch string
		offset         uint64
	}
	numbers := map[position]int{}
	add := func(channel, format string, args ...any) {
		found = append(found, Violation{Promise: "G7", Channel: channel, What: fmt.Sprintf(format, args...)})
	}
	place := func(channel string, p Publication) {
		at := position{channel, p.Epoch, p.Offset}
		if other, ok := numbers[at]; ok && other != p.Number {
			add(channel, "offset %d of epoch %q was used for messages %d and %d", p.Offset, p.Epoch, other, p.Number)
		}
		numbers[at] = p.Number
	}
	for _, p := range s.Publishes {
		place(p.Channel, p.Publication)
	}
	for _, sub := range s.Subscriptions {
		for _, p := range sub.Received {
			place(sub.Channel, p)
		}
		if problem := sub.firstProblem(s.Publishes); problem != "" {
			add(sub.Channel, "client %s, subscribed at %s and recovered %d times, %s", sub.Client, clock(sub.Began), len(sub.Recoveries), problem)
		}
	}
	return found
}

func (s *Subscription) firstProblem(publishes []StreamPublish) string {
	index, last := map[int]int{}, s.Offset // index is by message number
	for i, p := range s.Received {
		if _, twice := index[p.Number]; twice {
			return fmt.Sprintf("received message %d twice, the second time at offset %d", p.Number, p.Offset)
		}
		if p.Offset != last+1 {
			return fmt.Sprintf("received offset %d after offset %d", p.Offset, last)
		}
		index[p.Number], last = i, p.Offset
	}
	for _, r := range s.Recoveries {
		if r.Epoch != s.Epoch {
			return fmt.Sprintf("was recovered from epoch %q into epoch %q at %s", s.Epoch, r.Epoch, clock(r.Asked))
		}
		// Offsets alone would not reveal a message that the server has lost together with its offset.
		missing := slices.IndexFunc(publishes, func(p StreamPublish) bool {
			i, received := index[p.Number]
			return p.Channel == s.Channel && p.Sent.After(s.Began) && p.Acked.Before(r.Asked) && (!received || i >= r.Received)
		})
		if missing >= 0 {
			p := publishes[missing]
			return fmt.Sprintf("lacked message %d (offset %d, acknowledged at %s) after the recovery at %s", p.Number, p.Offset, clock(p.Acked), clock(r.Asked))
		}
	}
	return ""
}
