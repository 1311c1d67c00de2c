package link

import "fmt"

// A message that is larger than Config.FrameMax, such as a gateway's full sync of a partition, is sent in chunks: any number of
// frameChunk frames, followed by the frameMessage that holds the last chunk. The frames of one message are adjacent on the link,
// so messages keep their order.

// chunkedRoom bounds the bytes of chunked messages that wait for one peer, as a multiple of Config.QueueBytes (1 GiB by
// default). It is also the size limit of one message.
const chunkedRoom = 16

// appendChunks appends the frames of a message, each with at most size bytes of payload.
func appendChunks(dst []byte, kind byte, message []byte, size int) []byte {
	for len(message) > size {
		dst = append(appendFrameHeader(dst, frameChunk, kind, size), message[:size]...)
		message = message[size:]
	}
	return append(appendFrameHeader(dst, frameMessage, kind, len(message)), message...)
}

// assembler joins the chunks that arrive on one connection.
type assembler struct {
	limit   int // of one message
	kind    byte
	partial []byte
}

// add consumes a frame. It returns the frame to deliver, or complete == false if more chunks follow.
func (a *assembler) add(f frame) (whole frame, complete bool, err error) {
	if a.partial == nil && f.typ != frameChunk {
		return f, true, nil
	}
	switch {
	case a.partial != nil && (f.kind != a.kind || f.typ != frameChunk && f.typ != frameMessage):
		return frame{}, false, fmt.Errorf("%w: frame of type %d and kind %d inside a chunked message of kind %d", errWire, f.typ, f.kind, a.kind)
	case len(a.partial)+len(f.payload) > a.limit:
		return frame{}, false, fmt.Errorf("%w: chunked message exceeds %d bytes", errWire, a.limit)
	}
	a.kind, a.partial = f.kind, append(a.partial, f.payload...)
	if f.typ == frameChunk {
		return frame{}, false, nil
	}
	f.payload, a.partial = a.partial, nil
	return f, true, nil
}
