package backend

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"strconv"
)

const maxStreamMessageBytes = 1 << 20

// streamMessage is a server-sent event. A heartbeat has no data.
type streamMessage struct {
	id    uint64 // the latest in the stream, which an earlier message may have set
	event string
	data  []byte
}

// readStream calls receive for each complete message. It returns the first error, or io.ErrUnexpectedEOF at the end of the stream.
func readStream(stream io.Reader, receive func(streamMessage) error) (err error) {
	lines := bufio.NewScanner(stream)
	lines.Buffer(nil, maxStreamMessageBytes)
	var m streamMessage
	for lines.Scan() {
		if len(lines.Bytes()) == 0 {
			if err := receive(m); err != nil {
				return err
			}
			m = streamMessage{id: m.id}
			continue
		}
		field, value, _ := bytes.Cut(lines.Bytes(), []byte(":"))
		switch value = bytes.TrimPrefix(value, []byte(" ")); string(field) {
		case "id":
			if m.id, err = strconv.ParseUint(string(value), 10, 64); err != nil {
				return fmt.Errorf("invalid event ID %.100q", value)
			}
		case "event":
			m.event = string(value)
		case "data":
			if m.data = append(m.data, value...); len(m.data) > maxStreamMessageBytes {
				return bufio.ErrTooLong
			}
		}
	}
	return cmp.Or(lines.Err(), io.ErrUnexpectedEOF)
}
