package standing

import (
	"context"
	"net/http"
	"sync"
	"time"

	"innkeeper/transport/errcode"
)

// Patience is how long requests that wait for the cluster go on waiting after their node has lost its lease. A process that
// stood still mostly has the lease again by then; a node that is cut off does not.
const Patience = 400 * time.Millisecond

// Watch ends requests that wait for the cluster on a node that is cut off from it. SDKs give up after some seconds, and only
// an answer before that sends them to another node. The nil Watch ends none.
type Watch struct {
	mu     sync.Mutex
	period context.Context // ends when the node is cut off
	end    context.CancelFunc
	timer  *time.Timer // runs since the lease was lost; nil while it is held
}

// NewWatch returns the Watch of a node that has not had a lease yet. Until it gets one, requests wait.
func NewWatch() *Watch {
	w := &Watch{}
	w.period, w.end = context.WithCancel(context.Background())
	return w
}

// Set says whether the node holds its lease. It is called whenever that changes.
func (w *Watch) Set(held bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !held && w.timer == nil:
		w.timer = time.AfterFunc(Patience, w.end)
	case held && w.timer != nil:
		if !w.timer.Stop() { // the period has ended, or is about to
			w.period, w.end = context.WithCancel(context.Background())
		}
		w.timer = nil
	}
}

// errCutOff is the cause of contexts that a Watch has ended, and the answer to their requests.
var errCutOff = refuse("this node cannot reach a quorum and cannot serve this request; use another node")

// Refusal is the answer to requests that need the cluster while the node is cut off from it, else nil.
func (w *Watch) Refusal() *errcode.Error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.period.Err() == nil {
		return nil
	}
	return errCutOff
}

// Done returns a channel that is closed when the node is cut off.
func (w *Watch) Done() <-chan struct{} {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.period.Done()
}

// Ended is the answer to a request whose context a Watch has ended, nil for any other context.
func Ended(ctx context.Context) *errcode.Error {
	if context.Cause(ctx) != error(errCutOff) {
		return nil
	}
	return errCutOff
}

// Explain returns the error of a request, or the cause that its context shows: a failure of the server is a consequence when
// the node is cut off.
func Explain(ctx context.Context, err *errcode.Error) *errcode.Error {
	if err != nil && err.StatusCode >= http.StatusInternalServerError {
		if cut := Ended(ctx); cut != nil {
			return cut
		}
	}
	return err
}

// Context returns a context for a request that may wait for the cluster. It ends with parent, with cancel, and when the node
// is cut off.
func (w *Watch) Context(parent context.Context) (ctx context.Context, cancel func()) {
	if w == nil {
		return parent, func() {}
	}
	w.mu.Lock()
	period := w.period
	w.mu.Unlock()
	ctx, end := context.WithCancelCause(parent)
	if period.Err() != nil {
		end(errCutOff)
		return ctx, func() {}
	}
	stop := context.AfterFunc(period, func() { end(errCutOff) })
	return ctx, func() {
		stop()
		end(nil)
	}
}
