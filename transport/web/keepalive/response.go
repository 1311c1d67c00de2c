package keepalive

import (
	"bytes"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

var lineBreaks = strings.NewReplacer("\r", " ", "\n", " ")

// response is an http.ResponseWriter for the successive responses of a connection. A small response takes one write. One that outgrows the
// buffer is sent in chunks.
type response struct {
	socket net.Conn
	header http.Header

	status  int          // 0 until WriteHeader
	out     bytes.Buffer // from WriteHeader, the incomplete header; then what is about to be written
	body    []byte
	sniff   bool // the header has no Content-Type
	closes  bool
	chunked bool
	err     error

	date       []byte
	dateSecond int64
}

// Header implements http.ResponseWriter.
func (w *response) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter. It drops informational responses.
func (w *response) WriteHeader(status int) {
	if w.status != 0 || status < http.StatusOK {
		return
	}
	if now := time.Now(); now.Unix() != w.dateSecond {
		w.date, w.dateSecond = now.UTC().AppendFormat(w.date[:0], http.TimeFormat), now.Unix()
	}
	_, typed := w.header["Content-Type"]
	w.status, w.sniff, w.closes = status, !typed, httpguts.HeaderValuesContainsToken(w.header["Connection"], "close")
	b := strconv.AppendInt(append(w.out.AvailableBuffer(), "HTTP/1.1 "...), int64(status), 10)
	b = append(append(append(b, ' '), http.StatusText(status)...), "\r\nDate: "...)
	b = append(append(b, w.date...), "\r\n"...)
	for name, values := range w.header {
		if name == "Content-Length" || name == "Transfer-Encoding" || name == "Date" || !httpguts.ValidHeaderFieldName(name) {
			continue
		}
		for _, value := range values {
			if !httpguts.ValidHeaderFieldValue(value) {
				value = lineBreaks.Replace(value)
			}
			b = append(append(append(append(b, name...), ": "...), value...), "\r\n"...)
		}
	}
	w.out.Write(b)
}

func (w *response) hasBody() bool {
	return w.status != http.StatusNoContent && w.status != http.StatusNotModified
}

// Write implements http.ResponseWriter.
func (w *response) Write(b []byte) (int, error) {
	if w.WriteHeader(http.StatusOK); !w.hasBody() {
		return 0, http.ErrBodyNotAllowed
	}
	for rest := b; len(rest) > 0 && w.err == nil; {
		if len(w.body) == bufferBytes {
			w.appendChunk()
			w.flush()
		}
		n := min(len(rest), bufferBytes-len(w.body))
		w.body, rest = append(w.body, rest[:n]...), rest[n:]
	}
	if w.err != nil {
		return 0, w.err
	}
	return len(b), nil
}

// endHeader completes the header in out with the line that delimits the body.
func (w *response) endHeader(name string, value []byte) {
	if w.sniff && len(w.body) > 0 {
		w.out.WriteString("Content-Type: " + http.DetectContentType(w.body) + "\r\n")
	}
	w.out.WriteString(name)
	w.out.Write(value)
	w.out.WriteString("\r\n\r\n")
}

func (w *response) appendChunk() {
	if !w.chunked {
		w.chunked = true
		w.endHeader("Transfer-Encoding: chunked", nil)
	}
	size := strconv.AppendInt(w.out.AvailableBuffer(), int64(len(w.body)), 16)
	w.out.Write(append(append(append(size, "\r\n"...), w.body...), "\r\n"...))
	w.body = w.body[:0]
}

func (w *response) flush() {
	if w.err == nil {
		_, w.err = w.socket.Write(w.out.Bytes())
	}
	w.out.Reset()
}

// finish sends the rest of the response and prepares for the next one. It reports whether the connection remains usable.
func (w *response) finish() bool {
	switch w.WriteHeader(http.StatusOK); {
	case !w.hasBody():
		w.out.WriteString("\r\n")
	case w.chunked:
		w.appendChunk() // Write leaves at least one byte
		w.out.WriteString("0\r\n\r\n")
	default:
		var digits [20]byte
		w.endHeader("Content-Length: ", strconv.AppendInt(digits[:0], int64(len(w.body)), 10))
		w.out.Write(w.body)
	}
	w.flush()
	clear(w.header)
	w.status, w.body, w.chunked = 0, w.body[:0], false
	return w.err == nil && !w.closes
}
