package raftstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"

	"innkeeper/cluster/memnet"
)

// testNet connects the stores of a test. Raft's connections use memnet, with addresses of the form "NAME:1". Forwarded payloads are calls.
type testNet struct {
	network *memnet.Network

	mu     sync.Mutex
	hosts  map[string]*memnet.Host // by name
	stores map[string]*Store       // by node id
	cut    map[string]bool         // node ids off the net

	// onForward may fail a forward before it is made, or its answer afterwards.
	onForward func(leader string, answered bool) error
}

func newTestNet() *testNet {
	return &testNet{network: memnet.New(1), hosts: map[string]*memnet.Host{}, stores: map[string]*Store{}, cut: map[string]bool{}}
}

// host resolves a name or an address, and creates the host on first use.
func (n *testNet) host(addr string) *memnet.Host {
	name := strings.TrimSuffix(addr, ":1")
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts[name] == nil {
		n.hosts[name] = n.network.Host(fmt.Sprint("10.0.0.", len(n.hosts)+1))
	}
	return n.hosts[name]
}

// listen panics if the address is in use.
func (n *testNet) listen(addr string) net.Listener {
	l, err := n.host(addr).Listen(":1")
	if err != nil {
		panic(fmt.Sprintf("%s: %v", addr, err))
	}
	return l
}

func (n *testNet) dialer(from string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		return n.host(from).Dial(ctx, n.host(addr).IP()+":1")
	}
}

// setOnForward takes the lock, because stores forward writes of their own in the background.
func (n *testNet) setOnForward(hook func(leader string, answered bool) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.onForward = hook
}

// Forward is a Forwarder for every node of the net.
func (n *testNet) Forward(ctx context.Context, leader string, payload []byte) ([]byte, error) {
	n.mu.Lock()
	s := n.stores[leader]
	hook := n.onForward
	cut := n.cut[leader]
	n.mu.Unlock()
	if s == nil || cut {
		return nil, errors.New("no link")
	}
	if hook != nil {
		if err := hook(leader, false); err != nil {
			return nil, err
		}
	}
	b, err := s.HandleForward(ctx, append([]byte(nil), payload...))
	if hook != nil && err == nil {
		err = hook(leader, true)
	}
	return b, err
}

// isolate cuts a node off or heals the cut: its connections break, new ones hang.
func (n *testNet) isolate(node string, cut bool) {
	ip := n.host(node).IP()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cut[node] = cut; cut {
		n.network.Isolate(ip)
		n.network.ResetConnections(ip)
	} else {
		n.network.Rejoin(ip)
	}
}

func (n *testNet) set(id string, s *Store) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if s == nil {
		delete(n.stores, id)
	} else {
		n.stores[id] = s
	}
}
