package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"innkeeper/cmd/node/internal/dnswait"
)

// awaitsGossip turns an error of making the cluster into an *dnswait.Error if it is about the name that gossip advertises, which has
// to be told as an IP address.
func (n *Node) awaitsGossip(err error) error {
	var names dnswait.Error
	addr := n.cfg.Node.GossipAdvertise
	if dns, unresolved := errors.AsType[*net.DNSError](err); unresolved && names.Add(addr, fmt.Errorf("node.gossip_advertise: cannot resolve %s: %w", addr, dns), nil) {
		return &names
	}
	return err
}

// await waits until names can be used. Meanwhile the admin listener, if it can be had, says that the process is alive and what
// it waits for. again is false when the node is to stop instead.
func (n *Node) await(ctx context.Context, names *dnswait.Error) (again bool, err error) {
	defer n.serveWaiting(names)() // first, so that the admin API answers whenever Ready reports the wait
	n.waits.Store(names)
	defer n.waits.Store(nil)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	usable := make(chan bool, 1)
	go func() { usable <- names.Wait(ctx, n.log) }()
	select {
	case again = <-usable:
		return again, nil
	case <-n.drain:
	case <-n.kill:
		err = errKilled
	}
	cancel()
	<-usable
	return false, err
}

// serveWaiting answers on the admin listener, if it can be had, until the function is called that it returns.
func (n *Node) serveWaiting(names *dnswait.Error) (end func()) {
	if n.AdminAddr() == "" {
		return func() {}
	}
	l, err := n.net.Listen(n.AdminAddr())
	if err != nil {
		return func() {} // its own name may be what is waited for
	}
	s := &http.Server{Handler: names, ReadHeaderTimeout: 10 * time.Second}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.Serve(n.certs.AdminListener(l))
	}()
	return func() {
		s.Close()
		<-done
	}
}
