package frame

import "fmt"

const (
	// frameCounted precedes a Publish or a PresenceChange that has a Counter, and is followed by that. It comes before any other header.
	frameCounted byte = 0xd9
	// sectionUncounted is the kind of Section that has an Uncounted.
	sectionUncounted byte = 3
)

// Counter names the usage counter to which the channel's owner adds a publish or a presence change. Only the owner can tell a first
// attempt from a repetition, so it counts everything that a client can repeat.
type Counter uint8

// The counters. Their numbers are sent between nodes.
const (
	NoCounter Counter = iota // the gateway counts, or no node does
	RealtimeCounter
	RESTCounter
	PresenceCounter
)

// Usage is what the owner counts for one publish or presence change. The zero value is nothing.
type Usage struct {
	Counter         Counter
	Messages, Bytes int32
}

// Usage returns what the owner counts if it delivers the publish.
func (m *Publish) Usage() Usage {
	if m.Counter == NoCounter {
		return Usage{}
	}
	return Usage{m.Counter, int32(len(m.Messages)), int32(Size(m.Messages))}
}

// Usage returns what the owner counts if the change has an effect.
func (m *PresenceChange) Usage() Usage {
	if m.Counter == NoCounter {
		return Usage{}
	}
	return Usage{m.Counter, int32(len(m.Members)), int32(PresenceSize(m.Members))}
}

// PresenceSize is the billed size of presence events. It covers the same fields as Size.
func PresenceSize(members []Member) (n int) {
	for i := range members {
		n += len(members[i].ClientID) + len(members[i].Data) + len(members[i].Extras)
	}
	return n
}

// counterOf returns the field Counter of a frame, or nil if it has none.
func counterOf(m any) *Counter {
	switch m := m.(type) {
	case *Publish:
		return &m.Counter
	case *PresenceChange:
		return &m.Counter
	}
	return nil
}

func (w *writer) counter(c Counter) {
	if c != NoCounter {
		w.byte(frameCounted)
		w.byte(byte(c))
	}
}

// decodeCounted reads a frame that starts with frameCounted.
func decodeCounted(frame []byte) (ToOwner, error) {
	if len(frame) < 3 || frame[2] == frameCounted {
		return nil, fmt.Errorf("%w: a counter without a frame", ErrFrame)
	}
	m, err := DecodeToOwner(frame[2:])
	if err != nil {
		return nil, err
	}
	field, c := counterOf(m), Counter(frame[1])
	known := c != NoCounter && c <= PresenceCounter
	if field == nil || *field != NoCounter || !known {
		return nil, fmt.Errorf("%w: counter %d in a %T", ErrFrame, c, m)
	}
	*field = c
	return m, nil
}

// Uncounted is a publish that was waiting for replicas when its channel moved. The next owner counts it if it has inherited it.
// Otherwise, the gateway's retry is a first attempt there.
type Uncounted struct {
	Serial string
	Usage  Usage
}

// AddUncounted passes a publish to the next owner.
func (r *Remains) AddUncounted(u Uncounted) {
	w := writer{sectionUncounted} // a reader starts after the first byte
	w.text(u.Serial)
	w.byte(byte(u.Usage.Counter))
	w.count(u.Usage.Messages)
	w.count(u.Usage.Bytes)
	r.More = append(r.More, Section{Kind: sectionUncounted, Data: w})
}

// Uncounted returns what AddUncounted has added, without malformed sections.
func (r *Remains) Uncounted() (list []Uncounted) {
	for _, s := range r.More {
		if s.Kind != sectionUncounted || len(s.Data) == 0 {
			continue
		}
		in := newReader(s.Data)
		u := Uncounted{in.string(), Usage{Counter(in.byte()), in.count(), in.count()}}
		if in.end() == nil {
			list = append(list, u)
		}
	}
	return list
}
