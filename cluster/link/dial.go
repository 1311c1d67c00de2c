package link

import (
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
	"time"
)

// dialStagger is how long an address may take to answer before the next one is tried beside it.
const dialStagger = 250 * time.Millisecond

// dialAny connects to the first of some addresses that answers. They are tried in order, the next one as soon as the one
// before has failed or kept silent for dialStagger, as RFC 8305 (Happy Eyeballs) does: a node that moved may have left an
// address behind that drops packets. at is the address that answered, "" if none did.
func dialAny(ctx context.Context, n Net, addrs []string) (conn net.Conn, at string, err error) {
	if len(addrs) == 0 {
		return nil, "", errors.New("cluster: the peer's address is unknown")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends attempts, not connections
	type result struct {
		i    int
		conn net.Conn
		err  error
	}
	results := make(chan result, len(addrs))
	errs := make([]error, len(addrs))
	started, running := 0, 0
	start := func() {
		i := started
		started, running = started+1, running+1
		go func() { // awaited below
			conn, err := n.Dial(ctx, addrs[i])
			results <- result{i, conn, err}
		}()
	}
	start()
	next := time.NewTimer(dialStagger)
	defer next.Stop()
	for running > 0 {
		select {
		case <-next.C:
			if started < len(addrs) {
				start()
				next.Reset(dialStagger)
			}
			continue
		case r := <-results:
			running--
			switch {
			case r.err != nil:
				errs[r.i] = r.err
			case conn != nil:
				r.conn.Close()
			default:
				conn, at = r.conn, addrs[r.i]
				started = len(addrs)
				cancel()
			}
		}
		if conn == nil && started < len(addrs) {
			start()
			next.Reset(dialStagger)
		}
	}
	if conn != nil {
		return conn, at, nil
	}
	return nil, "", firstReason(errs)
}

// firstReason is why none of some addresses would do: that of the likeliest one, unless a later one failed in another way than
// by refusing. So it is ECONNREFUSED only if all refused.
func firstReason(errs []error) error {
	reason := errs[0]
	for _, err := range errs[1:] {
		if !errors.Is(err, syscall.ECONNREFUSED) {
			reason = err
		}
	}
	return reason
}

// places are the addresses where a peer may be reached, the likeliest first: where it was linked with and is still, where it
// says itself that it is, then what gossip and log have. Called with mu held.
func (p *peerLink) places() []string {
	var addrs []string
	if p.out != nil && p.out.addr != "" {
		addrs = append(addrs, p.out.addr)
	}
	if p.in != nil && p.in.addr != "" {
		addrs = append(addrs, p.in.addr)
	}
	return distinct(append(addrs, p.addrs...))
}

// distinct leaves the first of equal addresses.
func distinct(addrs []string) []string {
	var kept []string
	for _, a := range addrs {
		if !slices.Contains(kept, a) {
			kept = append(kept, a)
		}
	}
	return kept
}
