package eventstream

import (
	"encoding/binary"
	"errors"
)

// Frames of the WebSocket protocol (RFC 6455 §5.2). The gateway sends whole frames, unmasked.
const (
	opText = 0x1
	opPing = 0x9
	opPong = 0xa

	final  = 0x80
	masked = 0x80
)

var errFrame = errors.New("eventstream: the gateway sent part of a frame")

// nextFrame takes a frame off the front of b.
func nextFrame(b []byte) (op byte, payload, rest []byte, err error) {
	if len(b) < 2 {
		return 0, nil, nil, errFrame
	}
	head, n := 2, uint64(b[1])
	switch {
	case n == 126 && len(b) >= 4:
		head, n = 4, uint64(binary.BigEndian.Uint16(b[2:]))
	case n == 127 && len(b) >= 10:
		head, n = 10, binary.BigEndian.Uint64(b[2:])
	case n >= 126:
		return 0, nil, nil, errFrame
	}
	if uint64(len(b)-head) < n {
		return 0, nil, nil, errFrame
	}
	end := head + int(n)
	return b[0] &^ final, b[head:end], b[end:], nil
}

// appendFrame appends a frame as clients send it. The masking key is 0, so the payload stays as it is.
func appendFrame(b []byte, op byte, payload []byte) []byte {
	b = append(b, final|op)
	switch n := len(payload); {
	case n < 126:
		b = append(b, masked|byte(n))
	case n <= 0xffff:
		b = binary.BigEndian.AppendUint16(append(b, masked|126), uint16(n))
	default:
		b = binary.BigEndian.AppendUint64(append(b, masked|127), uint64(n))
	}
	return append(append(b, 0, 0, 0, 0), payload...)
}
