package frame

import "innkeeper/channel/event"

// Ending says when and why a client left a channel. Gateways omit it for an ordinary goodbye, which owners therefore assume whenever a
// client leaves without one. Receiving an Ending twice does no harm.
type Ending struct {
	Left       event.Departure
	Grace      Grace
	Attached   bool // the client was in the channel's counts
	Subscriber bool
	Users      []string // the client IDs of its presence members
}

// Grace names the setting that makes a channel wait for a client. The numbers are sent between nodes.
type Grace uint8

// The settings.
const (
	NoGrace        Grace = 0
	ReconnectGrace Grace = 1
	LossGrace      Grace = 2
	RenewalGrace   Grace = 3 // the time in which a stream that has reached its lifetime may return
)

const (
	// frameEndings precedes a Register or a Snapshot, and their frameDepartures. It has lists of Endings, each after the index of its
	// Register.
	frameEndings byte = 0xda
	// sectionEndings is the kind of Section with the departures that the previous owner has not turned into events yet.
	sectionEndings byte = 4

	// endingSize is the least that an encoded Ending takes.
	endingSize = 6
)

// countEndings returns how many registrations in a frame have Endings.
func countEndings(m any) (n int) {
	switch m := m.(type) {
	case *Register:
		return min(len(m.Endings), 1)
	case *Snapshot:
		for i := range m.Registers {
			n += countEndings(&m.Registers[i])
		}
	}
	return n
}

// endingsOf writes the prefix of a frame that is about to follow, if it needs one.
func (w *writer) endingsOf(m ToOwner) {
	count := countEndings(m)
	if count == 0 {
		return
	}
	w.byte(frameEndings)
	w.uint(uint64(count))
	n, at := registersOf(m)
	for i := range n {
		if list := at(i).Endings; len(list) > 0 {
			w.uint(uint64(i))
			w.endings(list)
		}
	}
}

func (w *writer) endings(list []Ending) {
	w.uint(uint64(len(list)))
	for _, e := range list {
		w.int(e.Left.TimeMs)
		w.byte(byte(e.Left.Reason))
		w.byte(byte(e.Grace))
		w.bool(e.Attached)
		w.bool(e.Subscriber)
		w.uint(uint64(len(e.Users)))
		for _, user := range e.Users {
			w.text(user)
		}
	}
}

func (r *reader) endings() (list []Ending) {
	for range r.many(endingSize) {
		e := Ending{Left: event.Departure{TimeMs: r.int(), Reason: event.Reason(r.byte())}, Grace: Grace(r.byte()), Attached: r.bool(), Subscriber: r.bool()}
		for range r.many(1) {
			e.Users = append(e.Users, r.string())
		}
		list = append(list, e)
	}
	return list
}

// decodeWithEndings reads a frame that starts with frameEndings.
func decodeWithEndings(frame []byte) (ToOwner, error) {
	return decodePrefixed(frame, "endings", 1+endingSize, (*reader).endings, func(r *Register, list []Ending) { r.Endings = list }, frameDepartures)
}

// AddEndings passes departures to the next owner.
func (r *Remains) AddEndings(list []Ending) {
	w := writer{sectionEndings} // a reader starts after the first byte
	w.endings(list)
	r.More = append(r.More, Section{Kind: sectionEndings, Data: w})
}

// Endings returns what AddEndings has added. It skips malformed sections.
func (r *Remains) Endings() (list []Ending) {
	for _, s := range r.More {
		if s.Kind != sectionEndings || len(s.Data) == 0 {
			continue
		}
		in := newReader(s.Data)
		if more := in.endings(); in.end() == nil {
			list = append(list, more...)
		}
	}
	return list
}
