package replication

import "innkeeper/channel/frame"

// timerSet has the pending timers that earlier owners pass to a new one.
type timerSet struct {
	channels []*frame.Remains
	lost     bool // some are missing, so any channel may have been waiting for clients
}

// send transmits the set in batches, as part of the answer to a request.
func (s timerSet) send(e *env, to frame.GatewayID, epoch, stream uint64) {
	if s.lost {
		e.send(to, epoch, &frame.Left{Stream: stream})
	}
	first, bytes := 0, 0
	for i, t := range s.channels {
		bytes += t.Size()
		if bytes >= BatchBytes || i == len(s.channels)-1 {
			e.send(to, epoch, &frame.Left{Stream: stream, Channels: s.channels[first : i+1 : i+1]})
			first, bytes = i+1, 0
		}
	}
}

// receive adds a frame from send.
func (s *timerSet) receive(m *frame.Left) {
	s.channels = append(s.channels, m.Channels...)
	s.lost = s.lost || len(m.Channels) == 0
}
