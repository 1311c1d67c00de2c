package control

import (
	"bufio"
	"io"
	"maps"
	"mime"
	"net/http"
)

// Download is the answer of an operation that returns a file instead of JSON.
type Download struct {
	Name, ContentType string
	Content           []byte
	Header            http.Header // further headers of the response
	// Stream replaces Content for a file of any size. An error is reported as usual if nothing has been sent yet, and aborts the response
	// otherwise.
	Stream func(io.Writer) error
}

// downloadBuffer is how much of a stream is produced before the response begins.
const downloadBuffer = 64 << 10

func (h *handler) send(w http.ResponseWriter, file Download) {
	out := &attachment{w: w, file: file}
	if file.Stream == nil {
		out.Write(file.Content)
		return
	}
	buffer := bufio.NewWriterSize(out, downloadBuffer)
	switch err := file.Stream(buffer); {
	case err == nil:
		out.begin()
		buffer.Flush()
	case !out.begun:
		h.fail(w, err)
	default:
		h.logger.Warn("a download was aborted", "file", file.Name, "err", err)
		panic(http.ErrAbortHandler)
	}
}

// attachment sets the headers of a download at the first write.
type attachment struct {
	w     http.ResponseWriter
	file  Download
	begun bool
}

func (a *attachment) begin() {
	if a.begun {
		return
	}
	a.begun = true
	maps.Copy(a.w.Header(), a.file.Header)
	a.w.Header().Set("Content-Type", a.file.ContentType)
	a.w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": a.file.Name}))
	a.w.Header().Set("Cache-Control", "no-store")
}

func (a *attachment) Write(b []byte) (int, error) {
	a.begin()
	return a.w.Write(b)
}
