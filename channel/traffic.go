package channel

import (
	"time"

	"innkeeper/channel/frame"
)

// trafficCounter is a sliding window counter of a channel's publishes. It counts in fixed windows, and estimates the sliding one by
// assuming that the publishes of the previous window were evenly spaced. Times are those of Moment.Since.
type trafficCounter struct {
	end               time.Duration // of the current window; 0 if there was no recent publish
	current, previous frame.Traffic
}

// advance moves to the window that contains now, or resets the counter if its counts have expired.
func (c *trafficCounter) advance(now time.Duration) {
	switch {
	case now < c.end:
	case c.end != 0 && now < c.end+frame.TrafficWindow && c.current != frame.Traffic{}:
		*c = trafficCounter{end: c.end + frame.TrafficWindow, previous: c.current}
	default:
		*c = trafficCounter{}
	}
}

func (c *trafficCounter) add(now time.Duration, messages []frame.Message) {
	if c.advance(now); c.end == 0 {
		c.end = now + frame.TrafficWindow
	}
	c.current.Messages += uint64(len(messages))
	c.current.Bytes += uint64(frame.Size(messages))
}

// recent returns the traffic of the sliding window that ends at now.
func (c trafficCounter) recent(now time.Duration) frame.Traffic {
	c.advance(now)
	overlap := min(float64(c.end-now)/float64(frame.TrafficWindow), 1)
	share := func(n uint64) uint64 { return uint64(float64(n)*overlap + 0.5) }
	return frame.Traffic{Messages: c.current.Messages + share(c.previous.Messages), Bytes: c.current.Bytes + share(c.previous.Bytes)}
}

// expire resets an expired counter, so that EndBatch can free it.
func (c *trafficCounter) expire(now time.Duration) {
	if c.end != 0 {
		c.advance(now)
	}
}

// Traffic returns the channel's recent publishes.
func (s *State) Traffic(now time.Duration) frame.Traffic {
	if s.extras == nil {
		return frame.Traffic{}
	}
	return s.extras.traffic.recent(now)
}
