package multicast

import (
	"encoding/binary"
	"errors"

	"innkeeper/cluster/wire"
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
		b = wire.AppendBytes(wire.AppendBytes(b, x.to.Node), x.to.Boot)
		b = binary.LittleEndian.AppendUint64(b, x.stream)
	}
	return b
}

// append omits the payload, which follows.
func (m *forward) append(b []byte) []byte {
	b = binary.AppendUvarint(wire.AppendBytes(append(b, typeForward), m.slots), uint64(len(m.jumps)))
	for _, j := range m.jumps {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(j.slot)), j.seq)
	}
	return b
}

// decode parses a frame. The result refers to its bytes.
func decode(frame []byte) (m any, err error) {
	if len(frame) == 0 {
		return nil, errMalformed
	}
	r := reader{wire.Reader{Rest: frame[1:]}}
	switch frame[0] {
	case typeOpen:
		m = open{r.fixed()}
	case typeDirect:
		m = direct{r.Uvarint(), r.all()}
	case typeAck:
		m = ack{r.fixed(), r.Uvarint(), ticks(r.Uvarint())}
	case typeProbe:
		p := probe{id: ticks(r.Uvarint())}
		for len(r.Rest) > 0 {
			p.bindings = append(p.bindings, binding{r.UpTo(slotsMax - 1), Peer{r.name(), r.name()}, r.fixed()})
		}
		m = p
	case typeForward:
		f := forward{slots: r.Bytes(slotsMax / 8)}
		for n := r.UpTo(slotsMax); n > 0 && r.Err == nil; n-- {
			f.jumps = append(f.jumps, jump{r.UpTo(slotsMax - 1), r.Uvarint()})
		}
		f.payload = r.all()
		m = f
	}
	if m == nil || r.End() != nil {
		return nil, errMalformed
	}
	return m, nil
}

// reader adds the field types of multicast frames.
type reader struct{ wire.Reader }

func (r *reader) all() []byte  { return r.Take(len(r.Rest)) }
func (r *reader) name() string { return r.String(255) }

func (r *reader) fixed() uint64 {
	if b := r.Take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}
