package gateway

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

const (
	proxySeeds = 2000
	windowMs   = 3000 // as the manual states it
	// strikeMs is when the scenarios' proxies fail. Their connections are opened during the minute before.
	strikeMs = 1_000_000
)

// proxiedConn is the life of one connection through a proxy.
type proxiedConn struct {
	openedMs, endedMs int64
	abrupt            bool
}

// blamedOnProxy plays the connections to a tally, and reports for each whether a failure covers its ending.
func blamedOnProxy(t *testing.T, conns []proxiedConn) []bool {
	t.Helper()
	type step struct {
		atMs int64
		conn proxiedConn
		ends bool
	}
	var steps []step
	for _, c := range conns {
		steps = append(steps, step{c.openedMs, c, false})
	}
	for _, c := range conns {
		steps = append(steps, step{c.endedMs, c, true})
	}
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.atMs, b.atMs) })
	var tally proxyTally
	var failures []proxyFailure
	for _, s := range steps {
		if !s.ends {
			tally.opened()
			continue
		}
		failed := tally.ended(s.conn.openedMs, s.atMs, s.conn.abrupt)
		if failed {
			failures = append(failures, tally.failure)
		}
		if len(tally.cohorts) > int(proxyWindow/cohortSpacing)+1 {
			t.Fatalf("the tally has %d cohorts", len(tally.cohorts))
		}
	}
	blamed := make([]bool, len(conns))
	for i, c := range conns {
		blamed[i] = c.abrupt && slices.ContainsFunc(failures, func(f proxyFailure) bool { return f.covers(c.openedMs, c.endedMs) })
	}
	return blamed
}

// crowd returns connections from before the strike that end within spreadMs of endMs.
func crowd(r *rand.Rand, n int, endMs, spreadMs int64, abrupt bool) (conns []proxiedConn) {
	for range n {
		conns = append(conns, proxiedConn{strikeMs - 1 - r.Int64N(60_000), endMs + r.Int64N(spreadMs+1), abrupt})
	}
	return conns
}

func TestFailureOfAProxyCoversItsEarliestEndings(t *testing.T) {
	for seed := range uint64(proxySeeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		cut := crowd(r, 3+r.IntN(40), strikeMs, r.Int64N(windowMs+1), true)
		conns := slices.Concat(cut, crowd(r, r.IntN(len(cut)), 2*strikeMs, 0, false))
		for _, c := range cut { // the clients reconnect immediately, as after a reload
			conns = append(conns, proxiedConn{c.endedMs + 1, 2 * strikeMs, false})
		}
		if i := slices.Index(blamedOnProxy(t, conns)[:len(cut)], false); i >= 0 {
			t.Fatalf("seed %d: the failure of the proxy does not cover %+v", seed, cut[i])
		}
	}
}

func TestOrdinaryEndingsAreNotBlamedOnAProxy(t *testing.T) {
	for seed := range uint64(proxySeeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		n := 1 + r.IntN(40)
		var flapping []proxiedConn
		for i := range int64(n) {
			flapping = append(flapping, proxiedConn{strikeMs + 20*i, strikeMs + 20*i + 10, true})
		}
		for name, conns := range map[string][]proxiedConn{
			"two killed clients":       slices.Concat(crowd(r, 2, strikeMs, 100, true), crowd(r, r.IntN(3), 2*strikeMs, 0, false)),
			"half of the clients":      slices.Concat(crowd(r, n, strikeMs, windowMs, true), crowd(r, n, 2*strikeMs, 0, false)),
			"goodbyes and two kills":   slices.Concat(crowd(r, n, strikeMs, 100, false), crowd(r, 2, strikeMs, 100, true)),
			"a client that reconnects": flapping,
		} {
			if slices.Contains(blamedOnProxy(t, conns), true) {
				t.Fatalf("seed %d: the proxy is blamed for %s", seed, name)
			}
		}
	}
}

// majorityNear is the rule by brute force: it looks for a time near c's end at which most open connections were about to end abruptly.
func majorityNear(conns []proxiedConn, c proxiedConn) bool {
	return slices.ContainsFunc(conns, func(first proxiedConn) bool {
		start, open, abrupt := first.endedMs, 0, 0
		for _, other := range conns {
			if other.openedMs > start || other.endedMs < start {
				continue
			}
			open++
			if other.abrupt && other.endedMs <= start+windowMs {
				abrupt++
			}
		}
		near := c.endedMs >= start-windowMs && c.endedMs <= start+2*windowMs && c.openedMs <= start+windowMs
		return near && abrupt >= 3 && 2*abrupt > open
	})
}

func TestProxyIsBlamedOnlyWithAMajority(t *testing.T) {
	var blamed, spared int
	for seed := range uint64(proxySeeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		conns := make([]proxiedConn, 1+r.IntN(40))
		for i := range conns {
			// Each connection has its own remainder, so no two end in the same millisecond.
			opened := strikeMs + 40*r.Int64N(500) + int64(i)
			conns[i] = proxiedConn{opened, opened + 40*(1+r.Int64N(400)), r.IntN(4) > 0}
		}
		for i, isBlamed := range blamedOnProxy(t, conns) {
			switch {
			case !isBlamed:
				spared++
			case majorityNear(conns, conns[i]):
				blamed++
			default:
				t.Fatalf("seed %d: the proxy is blamed for %+v without a majority", seed, conns[i])
			}
		}
	}
	if min(blamed, spared) < proxySeeds {
		t.Errorf("%d endings were blamed and %d were not, want many of each", blamed, spared)
	}
}
