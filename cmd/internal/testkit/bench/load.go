package main

import (
	"context"
	"crypto/tls"
	"net/url"
	"strings"

	"innkeeper/cmd/internal/load"
)

const key = "demo.root:secret"

// overTLS begins the address of a node that serves clients over TLS.
const overTLS = "wss://"

// nodeAt is a node that this process has started.
func nodeAt(addr string) load.Node {
	n := load.Node{Query: url.Values{"key": {key}}}
	var secured bool
	if n.Addr, secured = strings.CutPrefix(addr, overTLS); secured {
		n.TLS = &tls.Config{InsecureSkipVerify: true} // checking the certificate would slow down the load alone
	}
	return n
}

// connect is load.Connect.
func connect(ctx context.Context, addr string, buffer int, onMessage func([]byte)) (*load.Client, error) {
	return load.Connect(ctx, nodeAt(addr), buffer, onMessage)
}

// open is load.Open.
func open(ctx context.Context, addrs []string, n, buffer int, channel func(i int) string, onMessage func(i int, payload []byte)) (load.Fleet, error) {
	nodes := make([]load.Node, len(addrs))
	for i, addr := range addrs {
		nodes[i] = nodeAt(addr)
	}
	return load.Open(ctx, nodes, n, buffer, channel, onMessage)
}
