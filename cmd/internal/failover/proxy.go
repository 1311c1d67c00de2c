package failover

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

const (
	readyPath = "/innkeeper/ready"
	// A frozen node is detected within the sum of these.
	probeEvery   = time.Second
	probeTimeout = 2 * time.Second
)

var errSilent = errors.New("the node has stopped answering")

// Proxy is a reverse proxy that sends all requests to one node, and moves to another when that node fails. It adds no credentials.
//
// It probes the nodes that it uses. If one is silent while another is ready, it closes the silent node's connections, so that SDKs
// reconnect immediately. A request is repeated on other nodes if it was not sent or is idempotent.
type Proxy struct {
	transport http.RoundTripper
	server    *http.Server
	stop      context.CancelFunc
	wg        sync.WaitGroup
	searches  atomic.Uint32

	mu      sync.Mutex
	nodes   []*node
	current int
}

type node struct {
	base *url.URL
	open map[*http.Request]context.CancelCauseFunc // guarded by Proxy.mu
}

// NewProxy serves on a listener until Close. It needs at least one base URL, and begins with the first.
func NewProxy(l net.Listener, transport http.RoundTripper, urls []string, clients Clients) *Proxy {
	ctx, stop := context.WithCancel(context.Background())
	p := &Proxy{transport: transport, stop: stop}
	p.Add(urls)
	silent := log.New(io.Discard, "", 0) // clients see their own errors
	p.server = newAdmission(clients).server(&httputil.ReverseProxy{
		Transport: roundTripper(p.roundTrip), FlushInterval: -1, ErrorLog: silent, ErrorHandler: refuse,
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.RawQuery = r.In.URL.RawQuery },
	})
	p.server.BaseContext, p.server.ErrorLog = func(net.Listener) context.Context { return ctx }, silent
	p.wg.Go(func() { p.server.Serve(l) })
	p.wg.Go(func() { p.watch(ctx) })
	return p
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func refuse(w http.ResponseWriter, _ *http.Request, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusServiceUnavailable)
	e := errcode.Errorf(errcode.Timeout, "the worker could not forward the request to a node: %v; retry", err).WithStatus(http.StatusServiceUnavailable)
	w.Write(wire.AppendErrorBody(nil, wire.JSON, e))
}

// Close closes the listener and all connections.
func (p *Proxy) Close() {
	p.stop()
	p.server.Close()
	p.wg.Wait()
}

// Add adds the base URLs that are new.
func (p *Proxy) Add(urls []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, text := range urls {
		u, err := url.Parse(text)
		if err == nil && !slices.ContainsFunc(p.nodes, func(n *node) bool { return n.base.String() == u.String() }) {
			p.nodes = append(p.nodes, &node{u, map[*http.Request]context.CancelCauseFunc{}})
		}
	}
}

// candidates returns all nodes, beginning with the current one.
func (p *Proxy) candidates() []*node {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Concat(p.nodes[p.current:], p.nodes[:p.current])
}

// replace makes to the current node, if from still is.
func (p *Proxy) replace(from, to *node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nodes[p.current] == from {
		p.current = slices.Index(p.nodes, to)
	}
}

// roundTrip tries each node at most once, so that a request fails quickly when the whole cluster is down.
func (p *Proxy) roundTrip(in *http.Request) (*http.Response, error) {
	r, err := buffer(in, bufferLimit(in.Context()))
	if err != nil {
		return nil, err
	}
	for nodes := p.candidates(); ; nodes = nodes[1:] {
		response, sent, err := p.send(r, nodes[0])
		if err == nil && !unavailable(response) || len(nodes) == 1 || in.Context().Err() != nil {
			return response, err
		}
		if err != nil {
			p.replace(nodes[0], nodes[1])
		}
		if sent && !r.idempotent {
			return response, err
		}
		if err == nil {
			response.Body.Close()
		}
	}
}

// send sends a request to one node. The request counts as open until the proxy's handler returns, which includes streams and WebSockets.
func (p *Proxy) send(r request, n *node) (_ *http.Response, sent bool, err error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	var connected atomic.Bool
	out := r.clone(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}))
	(&httputil.ProxyRequest{Out: out}).SetURL(n.base)
	p.mu.Lock()
	n.open[out] = cancel
	p.mu.Unlock()
	context.AfterFunc(ctx, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(n.open, out)
	})
	response, err := p.transport.RoundTrip(out)
	if err != nil {
		cancel(err)
		return nil, connected.Load(), context.Cause(ctx)
	}
	if upgraded, ok := response.Body.(io.ReadWriteCloser); ok {
		context.AfterFunc(ctx, func() { upgraded.Close() }) // the transport no longer watches this connection
	}
	return response, true, nil
}

// watch probes the current node and those with open requests.
func (p *Proxy) watch(ctx context.Context) {
	for sleep.For(ctx, probeEvery) {
		var probes sync.WaitGroup
		p.mu.Lock()
		for i, n := range p.nodes {
			if i == p.current || len(n.open) > 0 {
				probes.Go(func() { p.check(ctx, n) })
			}
		}
		p.mu.Unlock()
		probes.Wait()
	}
}

// check moves away from a node that is not ready. It does nothing unless another node is ready, because the fault may be on this machine.
func (p *Proxy) check(ctx context.Context, n *node) {
	err := p.probe(ctx, n)
	if err == nil {
		return
	}
	others := slices.DeleteFunc(p.candidates(), func(other *node) bool { return other == n })
	if len(others) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	offset := int(p.searches.Add(1)) // a search can give up before it has tried all nodes
	ready, none := Hedge(ctx, retryPause, func(ctx context.Context, attempt int) (*node, error) {
		other := others[(offset+attempt)%len(others)]
		return other, p.probe(ctx, other)
	})
	if none != nil {
		return
	}
	p.replace(n, ready)
	if errors.Is(err, errUnavailable) {
		return // a node that drains or has lost its lease sends its clients away itself
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, cancel := range n.open {
		cancel(errSilent)
	}
}

func (p *Proxy) probe(ctx context.Context, n *node) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, n.base.JoinPath(readyPath).String(), nil)
	if err != nil {
		return err
	}
	response, err := p.transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	io.Copy(io.Discard, io.LimitReader(response.Body, 4096))
	if unavailable(response) {
		return errUnavailable
	}
	return nil
}
