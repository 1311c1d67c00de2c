package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"innkeeper/transport/control"
)

// relayTimeout is how long a request waits for another node.
const relayTimeout = 5 * time.Second

// Relay passes requests with the parameter node to that node, over the cluster's links. A browser needs it, because it reaches only
// one node. The receiving node does not check the caller's role again.
type Relay struct {
	Self string // this node's id
	// Ask calls Answer on another node.
	Ask func(ctx context.Context, node string, request []byte) ([]byte, error)

	routes atomic.Pointer[http.ServeMux] // those that may be relayed; a reload replaces them
}

// Offer makes the routes with the trait Relayed available to other nodes, and changes their handlers to follow the parameter node.
func (rl *Relay) Offer(routes []control.Route) {
	mux := http.NewServeMux()
	for i, route := range routes {
		if route.Has(control.Relayed) {
			mux.Handle(route.Method+" "+route.Path, route.Handler)
			routes[i].Handler = rl.forward(route.Handler)
		}
	}
	rl.routes.Store(mux)
}

func (rl *Relay) forward(local http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		node := r.URL.Query().Get("node")
		if node == "" || node == rl.Self {
			local(w, r)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), relayTimeout)
		defer cancel()
		answer, err := rl.Ask(ctx, node, []byte(r.Method+" "+r.URL.RequestURI()))
		if err != nil || len(answer) < 2 {
			refuse(w, http.StatusServiceUnavailable, "node %.100q did not answer: %v; it must be the id of a running node of this version", node, err)
			return
		}
		control.ReplyText(w, int(binary.BigEndian.Uint16(answer)), answer[2:])
	}
}

// Answer serves a request of another node. The answer is the status in two bytes, and the body.
func (rl *Relay) Answer(ctx context.Context, request []byte) ([]byte, error) {
	method, target, _ := strings.Cut(string(request), " ")
	r, err := http.NewRequestWithContext(ctx, method, target, nil)
	if err != nil {
		return nil, err
	}
	mux := cmp.Or(rl.routes.Load(), http.NewServeMux()) // other nodes may ask before Offer is called
	if _, pattern := mux.Handler(r); pattern == "" {
		return nil, errors.New("this route is not relayed")
	}
	w := &recordedResponse{header: http.Header{}, status: http.StatusOK}
	mux.ServeHTTP(w, r)
	return append(binary.BigEndian.AppendUint16(nil, uint16(w.status)), w.Bytes()...), nil
}

type recordedResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

func (w *recordedResponse) Header() http.Header    { return w.header }
func (w *recordedResponse) WriteHeader(status int) { w.status = status }
