package comet

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"unicode/utf16"
	"unicode/utf8"

	"innkeeper/transport/errcode"
)

// appendArray appends a JSON array, given its elements with a comma after each.
//
// The result is one line of ASCII. In Node.js, ably-js splits a response at line feeds, and decodes each network chunk separately, which
// would corrupt a character that spans two chunks. In JSON, line feeds occur only between tokens, and non-ASCII text only in strings.
func appendArray(dst, elements []byte) []byte {
	dst = append(dst, '[')
	for rest := elements[:max(len(elements)-1, 0)]; len(rest) > 0; {
		r, size := utf8.DecodeRune(rest)
		switch rest = rest[size:]; {
		case r == '\n':
		case r < utf8.RuneSelf:
			dst = append(dst, byte(r))
		case r <= 0xffff:
			dst = fmt.Appendf(dst, `\u%04x`, r)
		default:
			high, low := utf16.EncodeRune(r)
			dst = fmt.Appendf(dst, `\u%04x\u%04x`, high, low)
		}
	}
	return append(dst, "]\n"...)
}

// readMessages passes each element of a JSON array to handle, as soon as it has been read. It stops at the first error.
func readMessages(body io.Reader, maxMessage int, handle func(message []byte) *errcode.Error) *errcode.Error {
	source := &recordingReader{Reader: body}
	decoder := json.NewDecoder(source)
	if token, err := decoder.Token(); err != nil || token != json.Delim('[') {
		return source.explain()
	}
	for decoder.More() {
		var message json.RawMessage
		if err := decoder.Decode(&message); err != nil {
			return source.explain()
		}
		if len(message) > maxMessage {
			return errcode.Errorf(errcode.TooLarge, "a protocol message has %d bytes, the limit is %d", len(message), maxMessage)
		}
		if err := handle(message); err != nil {
			return err
		}
	}
	if _, err := decoder.Token(); err != nil {
		return source.explain()
	}
	if _, err := decoder.Token(); err != io.EOF {
		return source.explain()
	}
	return nil
}

// recordingReader remembers why reading failed, to tell a broken connection from malformed JSON.
type recordingReader struct {
	io.Reader
	err error
}

func (r *recordingReader) Read(b []byte) (n int, err error) {
	if n, err = r.Reader.Read(b); err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

func (r *recordingReader) explain() *errcode.Error {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](r.err); ok {
		return errcode.Errorf(errcode.TooLarge, "the request body exceeds the limit of %d bytes", tooLarge.Limit)
	}
	if r.err != nil {
		return errcode.Errorf(errcode.Disconnected, "the request body could not be read; reconnect")
	}
	return errcode.Errorf(errcode.BadRequest, "the request body must be a JSON array of protocol messages")
}
