package link

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"innkeeper/actor/std/backoff"
	"innkeeper/actor/std/sleep"
	"innkeeper/actor/std/tick"
)

const (
	pathTick = 250 * time.Millisecond
	// searchAfter is how long a link may be down before other paths are tried. Most links are restored sooner.
	searchAfter = 500 * time.Millisecond
	// searchEveryMax bounds the backoff between searches that change nothing.
	searchEveryMax = 2 * time.Second
	// reachTimeout bounds the wait for a node that offers to relay.
	reachTimeout = time.Second
	// reachAsksMax is how many nodes one search asks.
	reachAsksMax = 16
	// relayProbesMax is how many new paths one search probes.
	relayProbesMax = 4
	// directGrace is how much longer than the fastest relayed probe the direct one, or that of the current path, may take and still win.
	directGrace = 300 * time.Millisecond
	// hopsMax bounds the relays in a path.
	hopsMax = 3

	// recheckEvery is how often the direct path is probed while a relay is in use.
	recheckEvery = time.Second
	// recheckMargin is how much slower than the relay that probe may be. It is below TCP's minimum retransmission timeout of 200 ms, so a
	// lost packet fails the probe.
	recheckMargin = 150 * time.Millisecond
)

// relaySelector repairs partial network partitions. It moves a link that is down or unresponsive to a relay if that works and the direct
// path does not, and back when the direct path has recovered. One goroutine owns the state, and each peer has at most one check running.
type relaySelector struct {
	links *Manager
	peers map[*peerLink]*pathWatch
}

// pathWatch is what the relaySelector remembers about one link. A running check owns all fields but busy.
type pathWatch struct {
	busy      chan struct{} // closed when the running check ends; nil if there is none
	downSince time.Time     // zero while the link is up
	next      time.Time     // of the next check
	backoff   time.Duration
	relayTook time.Duration // by the probe that chose the relay
	damper    flapDamper
}

func runRelaySelector(l *Manager) {
	f := relaySelector{links: l, peers: map[*peerLink]*pathWatch{}}
	ticker := tick.Every(pathTick)
	for sleep.Until(l.ctx, ticker.Next()) {
		current := *l.peers.Load()
		maps.DeleteFunc(f.peers, func(p *peerLink, _ *pathWatch) bool { return current[p.node] != p })
		for _, p := range current {
			if f.peers[p] == nil {
				f.peers[p] = &pathWatch{}
			}
			f.watch(p, f.peers[p], time.Now())
		}
	}
}

// watch starts a check of a link if one is due.
func (f *relaySelector) watch(p *peerLink, w *pathWatch, now time.Time) {
	if w.busy != nil {
		select {
		case <-w.busy:
			w.busy = nil
		default:
			return
		}
	}
	p.mu.Lock()
	up, responsive, relayed := p.session != 0, p.responsive(), len(p.path.via) > 0
	p.mu.Unlock()
	if up {
		w.downSince = time.Time{}
	} else if w.downSince.IsZero() {
		w.downSince = now
	}
	if responsive && w.backoff > 0 {
		w.backoff, w.next = 0, now
	}
	check := f.search
	switch {
	case responsive && !relayed, !up && now.Sub(w.downSince) < searchAfter, now.Before(w.next) && (responsive || w.backoff > 0):
		return
	case responsive:
		check = f.recheck
	}
	done := make(chan struct{})
	w.busy = done
	f.links.wg.Go(func() {
		defer close(done)
		check(p, w)
	})
}

// search looks for a working path to a peer whose link is down or unresponsive.
func (f *relaySelector) search(p *peerLink, w *pathWatch) {
	p.setSearching(true)
	defer p.setSearching(false)
	defer func() { w.next = time.Now().Add(w.backoff) }()
	w.backoff = backoff.Next(w.backoff, pathTick, searchEveryMax)
	current, paths := p.via(), f.findRelays(p.node)
	if len(current) > 0 && !slices.ContainsFunc(paths, func(via []string) bool { return slices.Equal(via, current) }) {
		paths = append(paths, current)
	}
	if len(paths) == 0 {
		return // no other node reaches the peer either, so it has probably failed
	}
	working, direct := f.race(p, paths, current)
	p.mu.Lock()
	recovered, up, connected := p.responsive(), p.session != 0, p.out != nil
	p.mu.Unlock()
	switch {
	case recovered || f.links.ctx.Err() != nil:
	case direct != nil && len(working) > 0:
		// A link is also down while the peer searches for its own path. A change would reset the link and restart that search.
		rank := slices.IndexFunc(working, func(r probeResult) bool { return slices.Equal(r.via, current) })
		if rank == 0 || rank > 0 && !up {
			return
		}
		if len(current) == 0 {
			w.damper.failed(time.Now())
		}
		best := working[0]
		w.relayTook = best.took
		f.links.log.Warn("peer is not reachable directly; relaying through other nodes. Check the network between the two nodes", "peer", p.node, "via", best.via, "reason", direct)
		p.setPath(best.via, errors.Is(direct, syscall.ECONNREFUSED))
	case len(current) > 0 && (direct == nil || !connected):
		// Without any working path, direct attempts at least show whether the peer's process is gone.
		f.links.log.Info("relay to peer failed; trying the direct path", "peer", p.node, "via", current)
		w.damper.returned = time.Now()
		p.setPath(nil, false)
	}
}

// findRelays asks the linked nodes whether they reach a peer directly. It returns the path through the first that does, or nil. That
// node may not have noticed the same fault yet, so other paths of the same length follow.
func (f *relaySelector) findRelays(node string) [][]string {
	paths := f.candidates(node)
	for len(paths) > 0 {
		n := 1
		for n < len(paths) && len(paths[n]) == len(paths[0]) {
			n++
		}
		if offer := f.firstOffer(node, paths[:min(n, reachAsksMax)]); offer != nil {
			others := slices.DeleteFunc(paths[:n], func(via []string) bool { return slices.Equal(via, offer) })
			return append([][]string{offer}, others[:min(len(others), relayProbesMax-1)]...)
		}
		// Longer candidates appear only as other links are repaired, one hop after the other. A routed request finds a whole path now.
		if len(paths[0]) == 1 {
			if via := f.findPath(node); via != nil {
				return [][]string{via}
			}
		}
		paths = paths[n:]
	}
	return nil
}

// findPath returns the relays through which a routed request reaches a peer, or nil.
func (f *relaySelector) findPath(node string) []string {
	ctx, cancel := context.WithTimeout(f.links.ctx, reachTimeout)
	defer cancel()
	via, _, err := router{f.links}.send(ctx, node, kindFindPath, nil)
	if err != nil || len(via) == 0 || len(via) > hopsMax {
		return nil
	}
	return via
}

// candidates lists the paths that extend a working path to another core node, shortest first and otherwise in random order.
func (f *relaySelector) candidates(node string) (paths [][]string) {
	for id, p := range *f.links.peers.Load() {
		p.mu.Lock()
		usable, via := p.responsive(), p.path.via
		p.mu.Unlock()
		if usable && id != node && f.links.canRelay(id) && len(via) < hopsMax && !slices.Contains(via, node) {
			paths = append(paths, append(slices.Clone(via), id))
		}
	}
	rand.Shuffle(len(paths), func(i, j int) { paths[i], paths[j] = paths[j], paths[i] })
	slices.SortStableFunc(paths, func(a, b []string) int { return cmp.Compare(len(a), len(b)) })
	return paths
}

// firstOffer asks the last node of each path at the same time, so the nearest one usually wins.
func (f *relaySelector) firstOffer(node string, paths [][]string) []string {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(f.links.ctx, reachTimeout)
	defer cancel()
	answers := make(chan []string, len(paths))
	for _, via := range paths {
		asking.Go(func() {
			body, err := f.links.Request(ctx, via[len(via)-1], kindReach, []byte(node))
			if err != nil || len(body) == 0 || body[0] != 1 {
				via = nil
			}
			answers <- via
		})
	}
	for range paths {
		if via := <-answers; via != nil {
			return via
		}
	}
	return nil
}

type probeResult struct {
	via  []string // empty for the direct path
	took time.Duration
	err  error
}

var errDirectSlow = errors.New("no answer in time")

// race probes the direct path and at least one relayed path at the same time. It returns the relayed paths that work, fastest first,
// and the error of the direct probe. An overloaded peer delays all probes alike, so only a fault of the network lets a relay win.
func (f *relaySelector) race(p *peerLink, paths [][]string, current []string) (working []probeResult, direct error) {
	var probing sync.WaitGroup
	defer probing.Wait()
	longest := slices.MaxFunc(paths, func(a, b []string) int { return cmp.Compare(len(a), len(b)) })
	ctx, cancel := context.WithTimeout(f.links.ctx, dialTimeoutVia(longest))
	defer cancel()
	began, results := time.Now(), make(chan probeResult, len(paths)+1)
	for _, via := range append([][]string{nil}, paths...) {
		probing.Go(func() {
			err := p.probe(ctx, via)
			results <- probeResult{via, time.Since(began), err}
		})
	}
	var graceOver <-chan time.Time
	direct = errDirectSlow
	directKnown, currentKnown := false, false
	for range cap(results) {
		var r probeResult
		select {
		case r = <-results:
		case <-graceOver:
			return working, direct
		}
		currentKnown = currentKnown || slices.Equal(r.via, current)
		switch {
		case len(r.via) == 0 && (r.err == nil || ctx.Err() == nil):
			direct, directKnown = r.err, true
		case r.err == nil:
			if working = append(working, r); graceOver == nil {
				graceOver = time.After(directGrace)
			}
		}
		if direct == nil || len(working) > 0 && directKnown && currentKnown {
			break
		}
	}
	return working, direct
}

// recheck probes the direct path of a relayed link, and returns to it when it has worked for long enough.
func (f *relaySelector) recheck(p *peerLink, w *pathWatch) {
	w.next = time.Now().Add(recheckEvery)
	ctx, cancel := context.WithTimeout(f.links.ctx, w.relayTook+recheckMargin)
	defer cancel()
	err := p.probe(ctx, nil)
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		p.noteRejected(errors.Is(err, syscall.ECONNREFUSED))
	}
	if w.damper.probed(err == nil, time.Now()) {
		f.links.log.Info("peer is reachable directly again", "peer", p.node)
		p.returnDirect()
	}
}

const (
	streakMin = 10
	streakMax = 320
	// relapseWithin is how soon after a return to the direct path another failure counts as flapping.
	relapseWithin = 5 * time.Minute
)

// flapDamper decides when a direct path has recovered. Every change of path interrupts the link, so a path that fails repeatedly needs
// ever longer streaks of successful probes.
type flapDamper struct {
	streak, needed int
	returned       time.Time // when the direct path was last restored
}

// failed records that the direct path was abandoned.
func (d *flapDamper) failed(now time.Time) {
	if now.Sub(d.returned) >= relapseWithin {
		d.needed = 0
	}
	d.streak, d.needed = 0, min(max(streakMin, 2*d.needed), streakMax)
}

// probed records a probe of the direct path, and reports whether to return to it.
func (d *flapDamper) probed(ok bool, now time.Time) bool {
	if d.streak++; !ok {
		d.streak = 0
	}
	if d.streak < d.needed {
		return false
	}
	d.returned = now
	return true
}
