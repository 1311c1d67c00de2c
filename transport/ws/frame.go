package ws

import (
	"encoding/binary"
	"unicode/utf8"
)

// Opcode is the type of a frame (RFC 6455, section 5.2).
type Opcode byte

// The opcodes that RFC 6455 defines.
const (
	OpContinuation Opcode = 0x0
	OpText         Opcode = 0x1
	OpBinary       Opcode = 0x2
	OpClose        Opcode = 0x8
	OpPing         Opcode = 0x9
	OpPong         Opcode = 0xa
)

func (op Opcode) isControl() bool { return op&0x8 != 0 }

// Status codes of close frames (RFC 6455, section 7.4.1).
const (
	StatusNormal          = 1000
	StatusGoingAway       = 1001
	StatusProtocolError   = 1002
	StatusInvalidPayload  = 1007
	StatusPolicyViolation = 1008
	StatusTooLarge        = 1009
)

const (
	finalBit      = 0x80 // in the first byte of a frame
	compressedBit = 0x40 // RSV1, which permessage-deflate sets on the first frame of a message
	reservedBits  = 0x30
	opcodeBits    = 0x0f
	maskBit       = 0x80 // in the second byte

	maxControlPayload = 125
	maxServerHeader   = 10 // servers do not mask
)

// Framing selects how an encoded message is wrapped for its transport.
type Framing uint8

// The framings.
const (
	Text     Framing = iota // a WebSocket text frame
	Binary                  // a WebSocket binary frame
	Unframed                // the payload alone, for transports other than WebSocket
	Comma                   // the payload and a comma, for transports that join messages into a JSON array
)

// reserveHeader truncates b and reserves room for a frame header. The caller appends the payload.
func reserveHeader(b []byte) []byte {
	var room [maxServerHeader]byte
	return append(b[:0], room[:]...)
}

// writeHeader completes a buffer that reserveHeader started. The result aliases b.
func writeHeader(b []byte, framing Framing) []byte {
	n := len(b) - maxServerHeader
	switch {
	case framing == Unframed:
		return b[maxServerHeader:]
	case framing == Comma:
		return append(b[maxServerHeader:], ',')
	case n < 126:
		b = b[maxServerHeader-2:]
		b[1] = byte(n)
	case n <= 0xffff:
		b = b[maxServerHeader-4:]
		b[1] = 126
		binary.BigEndian.PutUint16(b[2:], uint16(n))
	default:
		b[1] = 127
		binary.BigEndian.PutUint64(b[2:], uint64(n))
	}
	b[0] = finalBit | byte(OpText)
	if framing == Binary {
		b[0] = finalBit | byte(OpBinary)
	}
	return b
}

var pingFrame = appendControl(nil, OpPing, nil)

func appendControl(dst []byte, op Opcode, payload []byte) []byte {
	return append(append(dst, finalBit|byte(op), byte(len(payload))), payload...)
}

// AppendClose appends a close frame. A reason that does not fit is truncated at a character boundary.
func AppendClose(dst []byte, status uint16, reason string) []byte {
	if n := maxControlPayload - 2; len(reason) > n {
		for n > 0 && !utf8.RuneStart(reason[n]) {
			n--
		}
		reason = reason[:n]
	}
	return appendControl(dst, OpClose, append(binary.BigEndian.AppendUint16(nil, status), reason...))
}

// header is the parsed header of a client's frame.
type header struct {
	op         Opcode
	final      bool
	compressed bool
	mask       [4]byte
	size       int
}

// parseHeader parses the frame header at the start of b and returns its length, or 0 if b does not hold all of it yet.
// deflate tells whether permessage-deflate was negotiated.
func parseHeader(b []byte, deflate bool) (h header, n int, err error) {
	if len(b) < 2 {
		return h, 0, nil
	}
	h.op, h.final, n = Opcode(b[0]&opcodeBits), b[0]&finalBit != 0, 2
	h.compressed = b[0]&compressedBit != 0
	size := uint64(b[1] &^ maskBit)
	switch {
	case b[0]&reservedBits != 0, h.compressed && !deflate:
		return h, 0, protocolError("a frame uses a reserved bit that no negotiated extension defines")
	case h.compressed && h.op != OpText && h.op != OpBinary:
		return h, 0, protocolError("a control or continuation frame is marked as compressed")
	case b[1]&maskBit == 0:
		return h, 0, protocolError("a frame is not masked")
	case h.op.isControl() && (!h.final || size > maxControlPayload):
		return h, 0, protocolError("a control frame is fragmented or has more than 125 bytes")
	case size == 126:
		if n = 4; len(b) >= n {
			size = uint64(binary.BigEndian.Uint16(b[2:]))
		}
	case size == 127:
		if n = 10; len(b) >= n {
			size = binary.BigEndian.Uint64(b[2:])
		}
	}
	if len(b) < n+len(h.mask) {
		return h, 0, nil
	}
	h.size = int(min(size, 1<<40)) // far above any message limit, and safe to add to
	copy(h.mask[:], b[n:])
	return h, n + len(h.mask), nil
}

// unmask decodes a payload in place.
func unmask(b []byte, mask [4]byte) {
	if mask == [4]byte{} {
		return
	}
	key := uint64(binary.LittleEndian.Uint32(mask[:]))
	key |= key << 32
	for len(b) >= 8 {
		binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)^key)
		b = b[8:]
	}
	for i := range b {
		b[i] ^= mask[i&3]
	}
}

// onlyPongs reports whether b consists of complete pong frames.
func onlyPongs(b []byte) bool {
	for len(b) > 0 {
		h, n, err := parseHeader(b, false)
		if err != nil || n == 0 || h.op != OpPong || len(b) < n+h.size {
			return false
		}
		b = b[n+h.size:]
	}
	return true
}
