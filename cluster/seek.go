package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	joinFirst = time.Second // the distance of attempts until the first other node is found
	// silentFor is how long nobody may answer before the log says so: nodes that start together are not there at once.
	silentFor   = 5 * time.Second
	silentAgain = time.Minute
	resolveFor  = 5 * time.Second // how long a name server may take
	followEvery = 5 * time.Second // how often this node looks its own name up
)

// attempt is how one search for nodes at a target ended.
type attempt struct {
	target string
	err    error
}

// seek looks for nodes that are missing: seeds, and committed members. Gossip does not find them again by itself when
// both sides of a cut have given each other up.
//
// Each target has an attempt of its own. An address that drops packets, such as that of a node that has moved, and a silent
// name server keep the others waiting otherwise.
func (g *gossip) seek() {
	ended := make(chan attempt)
	trying, failed := map[string]bool{}, map[string]error{}
	since, tell := time.Now(), silentFor // since when nobody answers, or the log has said so
	next := time.NewTimer(0)
	defer next.Stop()
	for first := true; ; {
		select {
		case <-g.ctx.Done():
			for range trying {
				<-ended
			}
			return
		case a := <-ended:
			delete(trying, a.target)
			if a.err == nil {
				delete(failed, a.target)
				break
			}
			if _, unresolved := errors.AsType[*net.DNSError](a.err); unresolved && failed[a.target] == nil {
				g.log.Warn("cannot resolve a node to join; trying again", "address", a.target, "reason", a.err)
			}
			failed[a.target] = a.err
		case <-next.C:
			wait := g.rejoin
			if len(g.nodes()) == 0 && (first || len(failed)+len(trying) > 0) {
				wait = min(wait, joinFirst)
			}
			first = false
			next.Reset(wait)
			targets := g.targets()
			maps.DeleteFunc(failed, func(target string, _ error) bool { return !slices.Contains(targets, target) })
			for _, target := range targets {
				if !trying[target] {
					trying[target] = true
					g.wg.Go(func() { ended <- attempt{target, g.reach(target)} })
				}
			}
		}
		silent := []string{}
		if len(g.nodes()) == 0 {
			silent = slices.Sorted(maps.Keys(failed))
		}
		g.silent.Store(&silent)
		if len(silent) == 0 {
			since, tell = time.Now(), silentFor
		} else if time.Since(since) >= tell && g.ctx.Err() == nil {
			var reasons []string
			for _, target := range silent {
				reasons = append(reasons, oneLine(failed[target]))
			}
			g.log.Warn("no other node answers; node.join must name the gossip addresses of running nodes",
				"addresses", strings.Join(silent, ", "), "reason", strings.Join(reasons, "; "))
			since, tell = time.Now(), silentAgain
		}
	}
}

// oneLine is an error of memberlist, which makes a list of them, on one line.
func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }

// unanswered lists addresses where other nodes should be and none answers, while no other node is known at all.
func (g *gossip) unanswered() []string {
	if len(g.nodes()) > 0 {
		return nil
	}
	return *g.silent.Load()
}

// targets are seeds and the addresses of committed members, but those of nodes that gossip knows.
func (g *gossip) targets() []string {
	targets := slices.Clone(g.seeds)
	for _, a := range g.wanted() {
		targets = append(targets, a.String())
	}
	known := g.known()
	listed := map[string]bool{}
	return slices.DeleteFunc(targets, func(target string) bool {
		if listed[target] {
			return true
		}
		listed[target] = true
		ap, err := netip.ParseAddrPort(target)
		return err == nil && known[unmapped(ap)]
	})
}

// known are the addresses of this node and of those that gossip knows.
func (g *gossip) known() map[netip.AddrPort]bool {
	known := map[netip.AddrPort]bool{*g.self.Load(): true}
	for _, n := range g.nodes() {
		known[n.gossip] = true
	}
	return known
}

// reach joins the nodes at a target that gossip does not know. An error says that there are some and none answers.
func (g *gossip) reach(target string) error {
	ctx, cancel := context.WithTimeout(g.ctx, resolveFor)
	addrs, err := resolve(ctx, target)
	cancel()
	if err != nil {
		return err
	}
	known := g.known()
	addrs = slices.DeleteFunc(addrs, func(a netip.AddrPort) bool { return known[a] })
	errs := make(chan error, len(addrs))
	for _, a := range addrs {
		g.wg.Go(func() { errs <- g.join(a.String()) })
	}
	for range addrs {
		if e := <-errs; e == nil {
			return nil // the others go on
		} else if err == nil {
			err = e
		}
	}
	return err
}

func unmapped(ap netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
}

// resolve gives the addresses behind "host:port", one at least. Nobody is asked when host is an IP address.
func resolve(ctx context.Context, addr string) ([]netip.AddrPort, error) {
	if ap, err := netip.ParseAddrPort(addr); err == nil {
		return []netip.AddrPort{unmapped(ap)}, nil
	}
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	port, err := net.DefaultResolver.LookupPort(ctx, "tcp", service)
	if err != nil {
		return nil, err
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 0 {
		return nil, fmt.Errorf("no address for %q", host)
	}
	var found []netip.AddrPort
	for _, ip := range ips {
		found = append(found, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
	}
	return found, nil
}

// followName keeps this node's gossip address the one that its name stands for. The name of a pod may stand for the address of
// the pod before it for a while, and a machine may be given another one. memberlist does not change the address of a node that
// is alive, so this node leaves and comes back; links and leases are not concerned.
func (g *gossip) followName(name string) {
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-tick.C:
		}
		ctx, cancel := context.WithTimeout(g.ctx, resolveFor)
		addrs, err := resolve(ctx, name)
		cancel()
		if old := *g.self.Load(); err == nil && !slices.Contains(addrs, old) {
			g.log.Info("this node's gossip address has changed", "name", name, "from", old, "to", addrs[0])
			g.move(addrs[0])
		}
	}
}

// move goes on gossiping under another address.
func (g *gossip) move(to netip.AddrPort) {
	g.listMu.Lock()
	defer g.listMu.Unlock()
	if g.ctx.Err() != nil {
		return
	}
	others := g.nodes()
	g.end(true)
	g.mu.Lock()
	g.anew, g.news = true, map[string]*gossipNode{}
	g.mu.Unlock()
	old := g.self.Swap(&to)
	if err := g.open(); err != nil {
		g.log.Error("cannot restart gossip on the new address; trying again", "address", to, "reason", err)
		g.self.Store(old)
	}
	for _, n := range others {
		g.wg.Go(func() { g.join(n.gossip.String()) }) // seek comes back to those that do not answer
	}
	g.wake.poke()
}
