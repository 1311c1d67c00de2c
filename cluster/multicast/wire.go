package multicast

import (
	"encoding/binary"
	"errors"
)

var errMalformed = errors.New("multicast: malformed frame")

// The first byte of a frame on a link.
const (
	typeOpen = iota + 1
	typeDirect
	typeAck
	typeProbe
	typeForward
)

// slotsMax bounds the nodes of one region that a forwarder serves. Further nodes get their own copies.
const slotsMax = 4096

// open starts a stream and ends the sender's previous one. The ID is random.
type open struct{ stream uint64 }

// direct is a frame of the stream that was last opened on the link.
type direct struct {
	seq     uint64
	payload []byte
}

// ack is a receiver's cumulative acknowledgment.
type ack struct {
	stream    uint64
	delivered uint64 // the highest sequence number
	probe     ticks  // the latest probe that arrived
}

// probe assigns slots in the forwarder's table, and asks it to test the path to their nodes.
type probe struct {
	id       ticks
	bindings []binding
}

type binding struct {
	slot   int
	to     Peer
	stream uint64
}

// forward asks the forwarder to send a payload to the slots in a bitmap. The forwarder counts the sequence numbers of each slot, so a
// recipient costs one bit, plus a jump if it has received direct frames since the previous forward.
type forward struct {
	slots   []byte
	jumps   []jump
	payload []byte
}

func (m *forward) has(slot int) bool {
	return slot/8 < len(m.slots) && m.slots[slot/8]&(1<<(slot%8)) != 0
}

func (m *forward) add(slot int) {
	for len(m.slots) <= slot/8 {
		m.slots = append(m.slots, 0)
	}
	m.slots[slot/8] |= 1 << (slot % 8)
}

// jump sets the sequence number that a slot has in this frame.
type jump struct {
	slot int
	seq  uint64
}

func (m open) append(b []byte) []byte {
	return binary.LittleEndian.AppendUint64(append(b, typeOpen), m.stream)
}

// append omits the payload, which follows.
func (m direct) append(b []byte) []byte { return binary.AppendUvarint(append(b, typeDirect), m.seq) }

func (m ack) append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(append(b, typeAck), m.stream)
	return binary.AppendUvarint(binary.AppendUvarint(b, m.delivered), uint64(m.probe))
}

func (m probe) append(b []byte) []byte {
	b = binary.AppendUvarint(append(b, typeProbe), uint64(m.id))
	for _, x := range m.bindings {
		b = binary.AppendUvarint(b, uint64(x.slot))
		b = appendBytes(appendBytes(b, []byte(x.to.Node)), []byte(x.to.Boot))
		b = binary.LittleEndian.AppendUint64(b, x.stream)
	}
	return b
}

// append omits the payload, which follows.
func (m *forward) append(b []byte) []byte {
	b = binary.AppendUvarint(appendBytes(append(b, typeForward), m.slots), uint64(len(m.jumps)))
	for _, j := range m.jumps {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(j.slot)), j.seq)
	}
	return b
}

func appendBytes(b, field []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(field))), field...)
}

// decode parses a frame. The result refers to its bytes.
func decode(frame []byte) (m any, err error) {
	if len(frame) == 0 {
		return nil, errMalformed
	}
	r := reader{rest: frame[1:]}
	switch frame[0] {
	case typeOpen:
		m = open{r.fixed()}
	case typeDirect:
		m = direct{r.uvarint(), r.all()}
	case typeAck:
		m = ack{r.fixed(), r.uvarint(), ticks(r.uvarint())}
	case typeProbe:
		p := probe{id: ticks(r.uvarint())}
		for len(r.rest) > 0 {
			p.bindings = append(p.bindings, binding{r.upTo(slotsMax - 1), Peer{r.name(), r.name()}, r.fixed()})
		}
		m = p
	case typeForward:
		f := forward{slots: r.take(r.upTo(slotsMax / 8))}
		for n := r.upTo(slotsMax); n > 0 && !r.failed; n-- {
			f.jumps = append(f.jumps, jump{r.upTo(slotsMax - 1), r.uvarint()})
		}
		f.payload = r.all()
		m = f
	}
	if m == nil || r.failed || len(r.rest) > 0 {
		return nil, errMalformed
	}
	return m, nil
}

// reader consumes a frame. After a failure, it returns zero values.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) fail() { r.rest, r.failed = nil, true }

func (r *reader) take(n int) (b []byte) {
	if n > len(r.rest) {
		r.fail()
		return nil
	}
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

func (r *reader) all() []byte { return r.take(len(r.rest)) }

func (r *reader) fixed() uint64 {
	if b := r.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *reader) upTo(limit int) int {
	v := r.uvarint()
	if v > uint64(limit) {
		r.fail()
		return 0
	}
	return int(v)
}

func (r *reader) name() string { return string(r.take(r.upTo(255))) }
