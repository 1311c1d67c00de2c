package frame

import (
	"math"
	"time"
)

// Departures describes the clients of one channel whose connections have ended without a goodbye. The owner waits for their return
// before it proposes vacated or member_removed.
type Departures struct {
	RemainMs    int64 // how long the clients may still take
	Attachments int32
	Subscribers int32 // among Attachments
	Members     []DepartedMember
}

// DepartedMember is a presence member of a disconnected client.
type DepartedMember struct {
	ClientID string
	// Placeholder is the ID of a connection that cannot be resumed, but stays in the presence set until the user returns. It may be empty.
	Placeholder string
}

const (
	// frameDepartures precedes a Register or a Snapshot. It has a list of Departures, each after the index of its Register.
	frameDepartures byte = 0xd8
	// sectionDepartures is the kind of Section with the clients that the previous owner was waiting for.
	sectionDepartures byte = 1

	// maxRemainMs bounds a decoded time, so that it fits into a time.Duration.
	maxRemainMs = int64(math.MaxInt64 / 2 / time.Millisecond)
)

// registersOf returns the registrations in a frame.
func registersOf(m ToOwner) (n int, at func(i int) *Register) {
	switch m := m.(type) {
	case *Register:
		return 1, func(int) *Register { return m }
	case *Snapshot:
		return len(m.Registers), func(i int) *Register { return &m.Registers[i] }
	}
	return 0, nil
}

// countDepartures returns how many registrations in a frame have Departures.
func countDepartures(m any) (n int) {
	switch m := m.(type) {
	case *Register:
		if m.Departures != nil {
			n++
		}
	case *Snapshot:
		for i := range m.Registers {
			n += countDepartures(&m.Registers[i])
		}
	}
	return n
}

// departuresOf writes the prefix of a frame that is about to follow, if it needs one.
func (w *writer) departuresOf(m ToOwner) {
	count := countDepartures(m)
	if count == 0 {
		return
	}
	w.byte(frameDepartures)
	w.uint(uint64(count))
	n, at := registersOf(m)
	for i := range n {
		if d := at(i).Departures; d != nil {
			w.uint(uint64(i))
			w.departures(d)
		}
	}
}

func (w *writer) departures(d *Departures) {
	w.uint(uint64(max(d.RemainMs, 0)))
	w.count(d.Attachments)
	w.count(d.Subscribers)
	w.uint(uint64(len(d.Members)))
	for _, m := range d.Members {
		w.name(m.ClientID, m.Placeholder)
	}
}

// departuresSize is the least that an encoded Departures takes.
const departuresSize = 4

func (r *reader) departures() *Departures {
	d := &Departures{RemainMs: int64(min(r.uint(), uint64(maxRemainMs))), Attachments: r.count(), Subscribers: r.count()}
	for range r.many(2) {
		d.Members = append(d.Members, DepartedMember{ClientID: r.string(), Placeholder: r.string()})
	}
	return d
}

// decodeWithDepartures reads a frame that starts with frameDepartures.
func decodeWithDepartures(frame []byte) (ToOwner, error) {
	return decodePrefixed(frame, "departures", departuresSize, (*reader).departures, func(r *Register, d *Departures) { r.Departures = d })
}

// AddDepartures passes clients that are still expected back to the next owner.
func (r *Remains) AddDepartures(d *Departures) {
	w := writer{sectionDepartures} // a reader starts after the first byte
	w.departures(d)
	r.More = append(r.More, Section{Kind: sectionDepartures, Data: w})
}

// Departures returns what AddDepartures has added. It skips malformed sections.
func (r *Remains) Departures() (list []*Departures) {
	for _, s := range r.More {
		if s.Kind != sectionDepartures || len(s.Data) == 0 {
			continue
		}
		in := newReader(s.Data)
		if d := in.departures(); in.end() == nil {
			list = append(list, d)
		}
	}
	return list
}
