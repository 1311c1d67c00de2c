// Package httpbody reads the bodies of HTTP requests.
package httpbody

import (
	"io"
	"net/http"
)

// smallBytes is how much is allocated on the word of Content-Length, before any of it has arrived.
const smallBytes = 4 << 10

// Read returns the whole body, or an *http.MaxBytesError if it exceeds limit. A small body takes one allocation. w may be nil; otherwise
// the connection is closed after a body that is too large.
func Read(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	if r.ContentLength <= 0 || r.ContentLength > min(limit, smallBytes) {
		return io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	}
	body := make([]byte, r.ContentLength)
	n, err := io.ReadFull(r.Body, body)
	return body[:n], err
}
