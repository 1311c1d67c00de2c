package link

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
)

// A tunnel takes seconds to set up between regions, because each hop has its own handshakes. A routed request needs none: nodes pass it
// on over their established direct links until it reaches its target (controlled flooding). It carries lease renewals while a link is
// being repaired, and finds the paths for tunnels with several hops.

const (
	kindRouted = 0xfd // request: routedRequest → the relays that it passed, and the target's answer
	// kindFindPath is the kind of a routed request that the target answers with nothing.
	kindFindPath = 0
	// fanOutMax bounds the neighbors to which a node passes one request.
	fanOutMax = 16
)

var errNoRoute = errors.New("cluster: no other node reaches the peer")

// router sends and passes on routed requests.
type router struct{ links *Manager }

// routedRequest is a request on its way.
type routedRequest struct {
	origin  Peer
	target  string
	kind    byte
	relays  byte     // how many more nodes may pass it on
	reached []string // the nodes to which it has been sent; in a full mesh, this ends the flood after one hop
	payload []byte
}

// appendNodeIDs appends at most 255 IDs behind their number.
func appendNodeIDs(dst []byte, nodes []string) []byte {
	dst = append(dst, byte(len(nodes)))
	for _, node := range nodes {
		dst = appendNodeID(dst, node)
	}
	return dst
}

// cutNodeIDs decodes what appendNodeIDs wrote, and returns the bytes after it.
func cutNodeIDs(b []byte) (nodes []string, rest []byte, err error) {
	if len(b) == 0 {
		return nil, nil, errWire
	}
	n, b := b[0], b[1:]
	for range n {
		if len(b) == 0 || int(b[0]) >= len(b) {
			return nil, nil, errWire
		}
		end := 1 + int(b[0])
		nodes, b = append(nodes, string(b[1:end])), b[end:]
	}
	return nodes, b, nil
}

func (r routedRequest) encode() []byte {
	b := appendNodeIDs(nil, append([]string{r.origin.Node, r.origin.Boot, r.target}, r.reached...))
	return append(append(b, r.kind, r.relays), r.payload...)
}

func decodeRoutedRequest(b []byte) (routedRequest, error) {
	ids, rest, err := cutNodeIDs(b)
	if err != nil || len(ids) < 3 || len(ids) > 4+hopsMax*fanOutMax || len(rest) < 2 || rest[1] > hopsMax {
		return routedRequest{}, errWire
	}
	return routedRequest{origin: Peer{ids[0], ids[1]}, target: ids[2], reached: ids[3:], kind: rest[0], relays: rest[1], payload: rest[2:]}, nil
}

// RequestIndirectly sends a request to a node through other nodes, without using the link to it. The target may receive the request
// several times. Only the cluster's own kinds can be sent this way.
func (l *Manager) RequestIndirectly(ctx context.Context, node string, kind byte, payload []byte) ([]byte, error) {
	_, answer, err := router{l}.send(ctx, node, kind, payload)
	return answer, err
}

// send starts a routed request, and returns the relays through which the first answer came.
func (r router) send(ctx context.Context, target string, kind byte, payload []byte) (via []string, answer []byte, err error) {
	l := r.links
	if !l.relay {
		return nil, nil, errNoRoute
	}
	body, err := r.spread(ctx, routedRequest{origin: l.me, target: target, kind: kind, relays: hopsMax, reached: []string{l.me.Node}, payload: payload})
	if err != nil {
		return nil, nil, err
	}
	return cutNodeIDs(body)
}

// serve answers a routed request, or passes it on.
func (r router) serve(ctx context.Context, _ Peer, body []byte) (answer []byte, err error) {
	l := r.links
	req, err := decodeRoutedRequest(body)
	switch {
	case err != nil:
		return nil, err
	case req.target == l.me.Node && req.kind == kindFindPath:
		return appendNodeIDs(nil, nil), nil
	case req.target == l.me.Node:
		handler := l.servers[req.kind]
		if handler == nil || req.kind < KindReserved || req.kind == kindRouted {
			return nil, errWire
		}
		answer, err = handler(ctx, req.origin, req.payload)
		return append(appendNodeIDs(nil, nil), answer...), err
	case !l.relay || req.relays == 0:
		return nil, errNoRoute
	case r.isNeighbor(req.target):
		answer, err = l.Request(ctx, req.target, kindRouted, body)
	default:
		req.relays--
		answer, err = r.spread(ctx, req)
	}
	if err != nil {
		return nil, err
	}
	via, answer, err := cutNodeIDs(answer)
	return append(appendNodeIDs(nil, append([]string{l.me.Node}, via...)), answer...), err
}

// isNeighbor reports whether this node has a working direct link with a node.
func (r router) isNeighbor(node string) bool {
	return tunnels(r).directAddr(node) != ""
}

// spread passes a request to the neighbors that have not received it, and returns the first answer.
func (r router) spread(ctx context.Context, req routedRequest) ([]byte, error) {
	var next []string
	for node := range *r.links.peers.Load() {
		if node != req.target && r.links.canRelay(node) && !slices.Contains(req.reached, node) && r.isNeighbor(node) {
			next = append(next, node)
		}
	}
	if req.relays == 0 || len(next) == 0 {
		return nil, errNoRoute
	}
	rand.Shuffle(len(next), func(i, j int) { next[i], next[j] = next[j], next[i] })
	next = next[:min(len(next), fanOutMax)]
	req.reached = slices.Concat(req.reached, next)
	body := req.encode()

	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, len(next))
	for _, node := range next {
		asking.Go(func() {
			answer, err := r.links.Request(ctx, node, kindRouted, body)
			results <- result{answer, err}
		})
	}
	for range next {
		if res := <-results; res.err == nil {
			return res.payload, nil
		}
	}
	return nil, errNoRoute
}
