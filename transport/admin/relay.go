package admin

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"
)

// relayTimeout is how long a request waits for another node.
const relayTimeout = 5 * time.Second

// Relay passes requests with the parameter node to that node, over the cluster's links. A browser needs it, because it reaches only
// one node. The receiving node does not check the caller's role again.
type Relay struct {
	Self string // this node's id
	// Ask calls Answer on another node.
	Ask func(ctx context.Context, node string, request []byte) ([]byte, error)

	routes   http.ServeMux // those that may be relayed
	handlers sync.Map      // pattern → the newest http.HandlerFunc; a reload replaces it
}

// route makes a route available to other nodes, and returns its handler for this node's listener. A nil Relay relays nothing.
func (rl *Relay) route(pattern string, local http.HandlerFunc) (string, http.HandlerFunc) {
	if rl == nil {
		return pattern, local
	}
	if _, known := rl.handlers.Swap(pattern, local); !known {
		rl.routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			newest, _ := rl.handlers.Load(pattern)
			newest.(http.HandlerFunc)(w, r)
		})
	}
	return pattern, func(w http.ResponseWriter, r *http.Request) {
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
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		w.WriteHeader(int(binary.BigEndian.Uint16(answer)))
		w.Write(answer[2:])
	}
}

// Answer serves a request of another node. The answer is the status in two bytes, and the body.
func (rl *Relay) Answer(ctx context.Context, request []byte) ([]byte, error) {
	method, target, _ := strings.Cut(string(request), " ")
	r, err := http.NewRequestWithContext(ctx, method, target, nil)
	if err != nil {
		return nil, err
	}
	if _, pattern := rl.routes.Handler(r); pattern == "" {
		return nil, errors.New("this route is not relayed")
	}
	w := &recordedResponse{header: http.Header{}, status: http.StatusOK}
	rl.routes.ServeHTTP(w, r)
	return append(binary.BigEndian.AppendUint16(nil, uint16(w.status)), w.Bytes()...), nil
}

type recordedResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

func (w *recordedResponse) Header() http.Header    { return w.header }
func (w *recordedResponse) WriteHeader(status int) { w.status = status }
