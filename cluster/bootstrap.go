package cluster

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"innkeeper/cluster/gossip"
	"innkeeper/cluster/wire"
)

// A cluster is founded once. Every node that is to be among the founders promises itself to one proposal at a time, and the
// proposer needs the promise of each: two sets that share a node cannot both be founded, whatever gossip shows to whom.
const (
	promiseFor = 10 * time.Second // how long a promise binds
	proposeFor = 4 * time.Second  // how long a proposer may take from the first promise to the founding
)

// proposal is a set of nodes to found a cluster with; the first proposes.
type proposal struct {
	nodes []Server // by id
}

func (p proposal) equal(q proposal) bool { return slices.Equal(p.nodes, q.nodes) }

// proposed says who should found a cluster, as far as this node sees: the lowest ids among those that have no state and
// expect as many as this node does. None while there are too few, or when a cluster exists already.
func proposed(me Server, expect int, others []gossip.Node) (proposal, bool) {
	nodes := map[string]Server{me.ID: me}
	for _, n := range others {
		if n.InCluster() {
			return proposal{}, false
		}
		if n.Expect == expect {
			nodes[n.Node] = Server{ID: n.Node, Addr: n.Addr}
		}
	}
	if expect < 1 || len(nodes) < expect {
		return proposal{}, false
	}
	var p proposal
	for _, s := range nodes {
		p.nodes = append(p.nodes, s)
	}
	slices.SortFunc(p.nodes, func(a, b Server) int { return strings.Compare(a.ID, b.ID) })
	p.nodes = p.nodes[:expect]
	return p, true
}

func appendProposal(dst []byte, p proposal) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(p.nodes)))
	for _, s := range p.nodes {
		dst = wire.AppendBytes(wire.AppendBytes(dst, s.ID), s.Addr)
	}
	return dst
}

func decodeProposal(b []byte) (proposal, error) {
	r := newWireReader(b)
	var p proposal
	for range r.UpTo(255) {
		p.nodes = append(p.nodes, Server{ID: r.String(idMax), Addr: r.String(idMax)})
	}
	if err := r.end(); err != nil {
		return proposal{}, err
	}
	return p, nil
}

// promise is to whom this node has promised itself.
type promise struct {
	mu    sync.Mutex
	to    Peer
	what  proposal
	until time.Duration // boottime
}

// give promises this node to a proposal; false while another promise binds.
func (p *promise) give(to Peer, what proposal, now time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now < p.until && (p.to != to || !p.what.equal(what)) {
		return false
	}
	p.to, p.what, p.until = to, what, now+promiseFor
	return true
}

// release takes this node's promise to itself back.
func (p *promise) release(to Peer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.to == to {
		p.until = 0
	}
}

// bootstrapper creates a new cluster together with the other nodes that expect one.
type bootstrapper struct {
	*env
	self      *localMember
	directory directory
	promise   promise
	warnAt    time.Time // see warnIfStuck
}

// try bootstraps the cluster if this node is the proposer and all others agree. It blocks for proposeFor at most.
func (b *bootstrapper) try(others []gossip.Node) {
	if b.cfg.BootstrapExpect < 2 || b.self.stopping.Load() || b.self.clusterID() != "" || b.cfg.Log.HasState() {
		return
	}
	p, ok := proposed(b.server(), b.cfg.BootstrapExpect, others)
	if !ok || p.nodes[0].ID != b.me.Node {
		return
	}
	began := b.cfg.Boottime()
	if !b.promise.give(b.me, p, began) {
		return
	}
	b.founder.Store(true)
	err := b.gatherPromises(p)
	if err == nil && b.cfg.Boottime()-began > proposeFor {
		err = errors.New("cluster: the other nodes confirmed the bootstrap too late")
	}
	if err == nil {
		err = b.create(founders(p.nodes))
	}
	if err != nil {
		b.promise.release(b.me)
		b.log.Info("cluster bootstrap postponed", "nodes", len(p.nodes), "reason", err)
	}
}

func (b *bootstrapper) gatherPromises(p proposal) error {
	ctx, cancel := context.WithTimeout(b.ctx, proposeFor)
	defer cancel()
	body := appendProposal(nil, p)
	errs := make(chan error, len(p.nodes))
	for _, s := range p.nodes[1:] {
		b.tasks.Go(func() {
			_, err := b.links.Request(ctx, s.ID, kindFound, body)
			if err != nil {
				err = fmt.Errorf("%s: %w", s.ID, err)
			}
			errs <- err
		})
	}
	var all error
	for range p.nodes[1:] {
		all = errors.Join(all, <-errs)
	}
	return all
}

// Founder reports whether this process has proposed a bootstrap with other nodes, or has agreed to one.
func (c *Cluster) Founder() bool { return c.founder.Load() }

// serveProposal promises this node to a proposal that it would have made itself.
func (b *bootstrapper) serveProposal(_ context.Context, from Peer, body []byte) ([]byte, error) {
	p, err := decodeProposal(body)
	if err != nil {
		return nil, err
	}
	if b.cfg.Log.HasState() || b.self.clusterID() != "" {
		return nil, errors.New("this node belongs to a cluster")
	}
	mine, ok := proposed(b.server(), b.cfg.BootstrapExpect, b.directory.Nodes())
	if !ok || !mine.equal(p) || p.nodes[0].ID != from.Node {
		return nil, errors.New("this node expects a different set of bootstrap nodes")
	}
	if !b.promise.give(from, p, b.cfg.Boottime()) {
		return nil, errors.New("this node is already bootstrapping with other nodes")
	}
	b.founder.Store(true)
	return nil, nil
}

// create bootstraps a cluster of servers under a random ID.
func (b *bootstrapper) create(servers []Server) error {
	var random [16]byte
	rand.Read(random[:])
	id := hex.EncodeToString(random[:])
	for i := range servers {
		servers[i].Voter = true
	}
	if err := b.cfg.Log.Bootstrap(id, b.cfg.Partitions, servers); err != nil {
		return fmt.Errorf("cluster: found: %w", err)
	}
	b.log.Info("founded a cluster", "cluster", id, "servers", len(servers), "partitions", b.cfg.Partitions)
	return nil
}
