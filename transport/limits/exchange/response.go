package exchange

import (
	"cmp"
	"maps"
	"net/http"
	"sync/atomic"
	"time"

	"innkeeper/transport/errcode"
)

// chunkBytes is how much of a large response is written with one deadline.
const chunkBytes = 64 << 10

// response delays the status until the first write, so that the response can still be replaced with a refusal.
type response struct {
	w http.ResponseWriter
	x *exchange

	status      int // 0 until the handler begins the response
	committed   bool
	refusal     *errcode.Error // fails all further writes
	truncated   bool           // the refusal came after the status was sent
	ownDeadline atomic.Bool    // the handler sets its own write deadlines
}

// Header implements http.ResponseWriter.
func (r *response) Header() http.Header { return r.w.Header() }

// WriteHeader implements http.ResponseWriter.
func (r *response) WriteHeader(status int) {
	if status < http.StatusOK {
		r.w.WriteHeader(status)
	} else if r.status == 0 {
		r.status = status
	}
}

// Write implements http.ResponseWriter.
func (r *response) Write(p []byte) (int, error) {
	if len(p) == 0 {
		r.WriteHeader(http.StatusOK)
		return 0, nil
	}
	if !r.committed {
		r.commit(len(p))
	} else if r.refusal == nil {
		r.proceed(len(p))
	}
	switch {
	case r.refusal != nil:
		return 0, r.refusal
	case r.ownDeadline.Load() || len(p) <= chunkBytes && !r.x.account.Holds():
		return r.w.Write(p)
	}
	return r.writeChunks(p)
}

// commit sends the status, or a refusal instead of the whole response.
func (r *response) commit(size int) {
	x := r.x
	if x.handler.BeforeResponse != nil {
		x.handler.BeforeResponse(&x.request)
	}
	r.committed, r.status = true, cmp.Or(r.status, http.StatusOK)
	if r.refusal = x.judge(r.status, size); r.refusal == nil {
		r.w.WriteHeader(r.status)
		return
	}
	header := r.w.Header()
	maps.DeleteFunc(header, func(name string, _ []string) bool { return name != "Connection" }) // links name channels
	if r.refusal.Code == errcode.Busy {
		header.Set("Retry-After", "1")
	}
	x.handler.Fail(r.w, &x.request, r.refusal)
}

// proceed checks a later write. It is too late to refuse it as busy, but its charge makes the pool refuse other requests.
func (r *response) proceed(size int) {
	r.x.account.Cover(size)
	if b := &r.x.binding; r.status < http.StatusMultipleChoices && !b.acknowledged.Load() {
		r.refusal = b.check()
		r.truncated = r.refusal != nil
	}
}

// writeChunks keeps a client that has stopped reading from holding the response's memory indefinitely.
func (r *response) writeChunks(p []byte) (written int, err error) {
	control := http.NewResponseController(r.w)
	defer control.SetWriteDeadline(time.Time{})
	for written < len(p) && err == nil {
		control.SetWriteDeadline(time.Now().Add(r.x.handler.Stall)) // not every writer has deadlines
		var n int
		n, err = r.w.Write(p[written:min(len(p), written+chunkBytes)])
		written += n
	}
	return written, err
}

// FlushError is for http.ResponseController.
func (r *response) FlushError() error {
	if !r.committed {
		r.commit(1) // a body will follow
	}
	if r.refusal != nil {
		return r.refusal
	}
	return http.NewResponseController(r.w).Flush()
}

// Flush implements http.Flusher.
func (r *response) Flush() { r.FlushError() }

// SetWriteDeadline is for http.ResponseController.
func (r *response) SetWriteDeadline(t time.Time) error {
	r.ownDeadline.Store(true)
	return http.NewResponseController(r.w).SetWriteDeadline(t)
}

// Unwrap is for http.ResponseController.
func (r *response) Unwrap() http.ResponseWriter { return r.w }

// keepRefusal must be deferred. A handler may abort when its writes fail, which would discard the refusal that has replaced its response.
func (r *response) keepRefusal() {
	if r.refusal == nil || r.truncated {
		return
	}
	if cause := recover(); cause != nil && cause != http.ErrAbortHandler {
		panic(cause)
	}
}

// finish completes a response without a body. It aborts a truncated one, so that a client cannot take a part of a download for all of it.
func (r *response) finish() {
	switch {
	case !r.committed && r.status != 0:
		r.commit(0)
	case r.truncated && r.w.Header().Get("Content-Type") != "text/event-stream":
		panic(http.ErrAbortHandler)
	}
}
