package fsm

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frameWriter writes frames, and keeps the first error.
type frameWriter struct {
	w   io.Writer
	buf []byte
	err error
}

func (w *frameWriter) frame(kind byte, head, body []byte) {
	if w.err != nil {
		return
	}
	b := binary.AppendUvarint(w.buf[:0], uint64(1+len(head)+len(body)))
	start := len(b)
	b = append(b, kind)
	b = append(b, head...)
	b = append(b, body...)
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
	w.buf = b
	_, w.err = w.w.Write(b)
}

// WriteFrame writes one frame in the format of snapshots.
func WriteFrame(w io.Writer, kind byte, payload []byte) error {
	fw := frameWriter{w: w}
	fw.frame(kind, nil, payload)
	return fw.err
}

// ReadFrame reads one frame, and verifies its checksum.
func ReadFrame(r *bufio.Reader) (kind byte, payload []byte, err error) {
	n, err := binary.ReadUvarint(r)
	if err != nil {
		return 0, nil, err
	}
	if n == 0 || n > maxFrameBytes {
		return 0, nil, fmt.Errorf("length %d is out of bounds", n)
	}
	var buf bytes.Buffer // grows with what is there, not with what the length claims
	if _, err := io.CopyN(&buf, r, int64(n)+4); err != nil {
		return 0, nil, unexpected(err)
	}
	b := buf.Bytes()
	if got, want := crc32.Checksum(b[:n], castagnoli), binary.LittleEndian.Uint32(b[n:]); got != want {
		return 0, nil, fmt.Errorf("checksum %08x, want %08x", got, want)
	}
	return b[0], b[1:n], nil
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
