package ws

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

// ErrTooLarge reports a message that exceeds the size limit.
var ErrTooLarge = errors.New("ws: message too large")

// ErrExpandsTooMuch reports a compressed message whose content exceeds the size limit.
var ErrExpandsTooMuch = errors.New("ws: message too large after decompression")

// sizeLimit bounds one message, in bytes.
type sizeLimit struct {
	message      int
	decompressed int // if set, message applies to a compressed message before decompression; otherwise, after it
}

// ProtocolError reports input that violates RFC 6455. The connection must be closed with Status.
type ProtocolError struct {
	Status uint16
	Reason string
}

func (e *ProtocolError) Error() string { return "ws: " + e.Reason }

func protocolError(reason string) error { return &ProtocolError{StatusProtocolError, reason} }

// CloseError reports a valid close frame from the client.
type CloseError struct {
	Status uint16 // 0 if the frame has no payload
	Reason string
}

func (e *CloseError) Error() string {
	return fmt.Sprintf("ws: closed by the client with status %d", e.Status)
}

// Reader parses the frames that a client sends and reassembles fragmented messages. It does not check that text messages are
// UTF-8; the decoder of the client protocol does. A Reader is not safe for concurrent use.
type Reader struct{ in input }

// NewReader returns a Reader of the frames in src.
func NewReader(src io.Reader) *Reader { return &Reader{in: input{src: src}} }

// ReadMessage appends the next message, of at most limit bytes, to dst. It returns OpText or OpBinary, and calls onPing with the
// payload of each ping that precedes or interrupts the message. The error is a *CloseError, a *ProtocolError, ErrTooLarge,
// ErrExpandsTooMuch or an error of the source.
func (r *Reader) ReadMessage(dst []byte, limit int, onPing func(payload []byte)) (Opcode, []byte, error) {
	first, err := r.nextDataFrame(false, onPing)
	if err != nil {
		return 0, dst, err
	}
	dst, err = r.readMessage(dst, first, sizeLimit{message: limit}, onPing, nil)
	return first.op, dst, err
}

// nextDataFrame returns the header of the next data frame and handles the control frames before it. With mayIdle, it returns
// errIdle instead of blocking at a frame boundary.
func (r *Reader) nextDataFrame(mayIdle bool, onPing func([]byte)) (header, error) {
	for {
		h, n, err := parseHeader(r.in.buffered, r.in.deflate)
		if err != nil {
			return h, err
		}
		if n == 0 {
			if err := r.in.fill(mayIdle); err != nil {
				return h, err
			}
			continue
		}
		r.in.consume(n)
		switch h.op {
		case OpContinuation, OpText, OpBinary:
			return h, nil
		case OpPing, OpPong, OpClose:
			if err := r.readControl(h, onPing); err != nil {
				return h, err
			}
		default:
			return h, protocolError(fmt.Sprintf("a frame has unknown opcode %d", h.op))
		}
	}
}

func (r *Reader) readControl(h header, onPing func([]byte)) error {
	payload, err := r.readPayload(make([]byte, 0, h.size), h, nil)
	switch {
	case err != nil:
		return err
	case h.op == OpClose:
		return parseClose(payload)
	case h.op == OpPing:
		onPing(payload)
	}
	return nil
}

// parseClose returns a *CloseError for a valid payload and a *ProtocolError otherwise.
func parseClose(payload []byte) error {
	switch {
	case len(payload) == 0:
		return &CloseError{}
	case len(payload) == 1 || !validStatus(binary.BigEndian.Uint16(payload)):
		return protocolError("the status of a close frame is invalid")
	case !utf8.Valid(payload[2:]):
		return &ProtocolError{StatusInvalidPayload, "the reason of a close frame is not valid UTF-8"}
	}
	return &CloseError{binary.BigEndian.Uint16(payload), string(payload[2:])}
}

// validStatus reports whether a status code may appear in a close frame (RFC 6455, section 7.4).
func validStatus(code uint16) bool {
	switch code {
	case 1004, 1005, 1006:
		return false
	}
	return code >= 1000 && code <= 1014 || code >= 3000 && code <= 4999
}

// readMessage appends the message whose first frame has the header h. charge, which may be nil, is told of the memory that it takes.
func (r *Reader) readMessage(dst []byte, h header, limit sizeLimit, onPing func([]byte), charge func(bytes int) bool) ([]byte, error) {
	if !h.compressed {
		return r.readFragments(dst, h, limit.message, onPing, charge)
	}
	if limit.decompressed == 0 {
		limit = sizeLimit{maxDeflatedSize(limit.message), limit.message}
	}
	// The whole message is read first, so that a slow client cannot hold on to a decompressor.
	start := len(dst)
	dst, err := r.readFragments(dst, h, limit.message, onPing, charge)
	if err != nil {
		return dst, err
	}
	if dst, err = inflate(dst, start, limit.decompressed); err == nil && charge != nil && !charge(len(dst)-start) {
		err = ErrNoMemory
	}
	return dst, err
}

// readFragments appends the payloads of a message's frames.
func (r *Reader) readFragments(dst []byte, h header, limit int, onPing func([]byte), charge func(int) bool) ([]byte, error) {
	if h.op == OpContinuation {
		return dst, protocolError("a message begins with a continuation frame")
	}
	for {
		if limit -= h.size; limit < 0 {
			return dst, ErrTooLarge
		}
		var err error
		if dst, err = r.readPayload(dst, h, charge); err != nil || h.final {
			return dst, err
		}
		if h, err = r.nextDataFrame(false, onPing); err != nil {
			return dst, err
		}
		if h.op != OpContinuation {
			return dst, protocolError("a message begins before the previous one has ended")
		}
	}
}

// chargeStep is how much of a payload is charged at a time, so that a header alone cannot claim much memory.
const chargeStep = 64 << 10

// ErrNoMemory ends a message for which Server.Charge has found no memory.
var ErrNoMemory = errors.New("ws: not enough memory for the message")

func (r *Reader) readPayload(dst []byte, h header, charge func(int) bool) (_ []byte, err error) {
	start := len(dst)
	for left := h.size; left > 0; left -= chargeStep {
		n := min(left, chargeStep)
		if charge != nil && !charge(n) {
			return dst, ErrNoMemory
		}
		if dst, err = r.in.appendN(dst, n); err != nil {
			return dst, err
		}
	}
	unmask(dst[start:], h.mask)
	return dst, nil
}
