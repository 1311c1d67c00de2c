package limits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// testCluster is some nodes and a leader, with a limit on the channels of an account that has two apps.
type testCluster struct {
	t       *rapid.T
	hard    int64
	version uint64
	leader  *Leader
	nodes   []*testNode
	now     time.Time
	sparse  bool
	delayed func() // delivers a report that its node has given up on
}

type testNode struct {
	name     string
	limiters *Limiters
	quotas   *Quotas
	open     map[string]int64
	granted  []string // the apps of requests that have not opened their channel yet
	refused  int
	timedOut int
}

var accountChannels = Key{AccountScope("acc"), Channels}

func newTestCluster(t *rapid.T) *testCluster {
	c := &testCluster{t: t, leader: NewLeader(), now: time.Unix(1_000_000, 0), sparse: rapid.Bool().Draw(t, "sparse")}
	for i := range rapid.IntRange(1, 4).Draw(t, "nodes") {
		n := &testNode{name: fmt.Sprint("n", i), limiters: limited(nil), open: map[string]int64{}}
		n.quotas = NewQuotas(n.limiters, func(_ Name, app string) int64 { return n.open[app] }, func() {})
		c.nodes = append(c.nodes, n)
	}
	return c
}

func (c *testCluster) setLimit(hard int64) {
	c.hard = hard
	c.version++
	for _, n := range c.nodes {
		n.limiters.Update(c.version, map[Scope]Set{accountChannels.Scope: {Channels: {Hard: hard}}})
	}
}

func (c *testCluster) total() (sum int64) {
	for _, n := range c.nodes {
		sum += n.open["a"] + n.open["b"] + int64(len(n.granted))
	}
	return sum
}

func (c *testCluster) refusals() (sum int) {
	for _, n := range c.nodes {
		sum += n.refused
	}
	return sum
}

func (c *testCluster) allocated() (sum int64) {
	for _, n := range c.nodes {
		if held := c.leader.quotas.allocationOf(n.name, accountChannels); held != nil {
			sum += held.quota
		}
	}
	return sum
}

func (c *testCluster) acquire(n *testNode, app string) {
	n.quotas.Acquire(c.now, Channels, app, func(d Decision, _ Scope) {
		switch d {
		case Granted:
			n.granted = append(n.granted, app)
		case Exhausted:
			n.refused++
		default:
			n.timedOut++
		}
	})
}

func (n *testNode) commit() {
	if len(n.granted) > 0 {
		app := n.granted[0]
		n.granted = n.granted[1:]
		n.quotas.Commit(Channels, app, func() { n.open[app]++ })
	}
}

const (
	delivered = iota
	reportLost
	reportDelayed
	answerLost
)

func (c *testCluster) report(n *testNode, urgent bool, fate int) *Report {
	o := ReportOptions{Urgent: urgent}
	if c.sparse {
		o.Active = slices.Values(slices.DeleteFunc([]string{"a", "b"}, func(app string) bool { return n.open[app] == 0 }))
	}
	r, _ := n.quotas.Begin(o)
	handle := func() *Answer {
		view := Cluster{Hard: func(Key) int64 { return c.hard }, Open: func(Key) int64 { return 0 }, Since: n.limiters.Since}
		for _, n := range c.nodes {
			view.Live = append(view.Live, n.name)
		}
		return c.leader.Handle(c.now, n.name, r, view)
	}
	var answer *Answer
	switch fate {
	case delivered:
		answer = handle()
	case answerLost:
		handle()
	case reportDelayed:
		leader := c.leader
		c.delayed = func() { _ = c.leader == leader && handle() != nil }
	}
	n.quotas.End(c.now, answer)
	return r
}

// settle opens what was granted, and returns the number of usages in the last round of reports.
func (c *testCluster) settle(rounds int) (reported int) {
	for range rounds {
		reported = 0
		for _, n := range c.nodes {
			for len(n.granted) > 0 {
				n.commit()
			}
			reported += len(c.report(n, false, delivered).Usage)
		}
	}
	return reported
}

// Whatever is lost and whoever leads, no more than the limit is open, and no request is refused while quota is free. Afterwards, one node
// can use all that is left.
func TestNeverMoreThanTheLimit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newTestCluster(t)
		c.setLimit(rapid.Int64Range(1, 60).Draw(t, "hard"))
		top := c.hard
		for range rapid.IntRange(1, 150).Draw(t, "steps") {
			n, app, refusals := rapid.SampledFrom(c.nodes).Draw(t, "node"), rapid.SampledFrom([]string{"a", "b"}).Draw(t, "app"), c.refusals()
			switch rapid.IntRange(0, 11).Draw(t, "step") {
			case 0, 1, 2, 3:
				c.acquire(n, app)
			case 4:
				n.commit()
			case 5:
				n.open[app] = max(n.open[app]-1, 0)
				n.limiters.UsageChanged(app)
			case 6:
				c.report(n, rapid.Bool().Draw(t, "urgent"), rapid.IntRange(reportLost, answerLost).Draw(t, "fate"))
			case 7, 8:
				c.report(n, rapid.Bool().Draw(t, "urgent"), delivered)
			case 9:
				if rapid.IntRange(0, 4).Draw(t, "leader dies") == 0 {
					c.leader = NewLeader()
				} else if hard := rapid.Int64Range(1, 60).Draw(t, "new limit"); rapid.Bool().Draw(t, "set") {
					c.setLimit(hard)
					top = max(hard, c.total()) // what was open stays
				}
			case 10:
				if l := n.quotas.leases[accountChannels]; l != nil {
					l.idle = idleRecounts // a minute passes
				}
			case 11:
				if c.delayed != nil {
					c.delayed()
				}
			}
			if sum := c.total(); sum > top {
				t.Fatalf("%d are open, and the limit was never more than %d", sum, top)
			}
			if c.refusals() > refusals && c.allocated() < c.hard {
				t.Fatalf("refused with %d of %d allocated", c.allocated(), c.hard)
			}
		}
		c.settle(6)
		free := rapid.Int64Range(1, 100).Draw(t, "free")
		c.setLimit(c.total() + free)
		if reported := c.settle(12); reported > 0 {
			t.Fatalf("nothing changes, but the nodes still report %d usages", reported)
		}
		for range free {
			c.acquire(c.nodes[0], "a")
		}
		if c.settle(5); c.nodes[0].timedOut > 0 || c.total() != c.hard {
			t.Fatalf("%d were free, but only %d of %d are open", free, c.total(), c.hard)
		}
	})
}

func TestUrgentReportHasOnlyTheWaitingScope(t *testing.T) {
	limiters, counted := limitersOfApps(1000, 1), 0
	var active []string
	for i := range 999 {
		active = append(active, fmt.Sprint("app", i))
	}
	q := NewQuotas(limiters, func(_ Name, app string) int64 {
		if counted++; app == "app999" {
			return 0
		}
		return 1
	}, func() {})
	leader, c := NewLeader(), Cluster{Live: []string{"n"}, Hard: func(Key) int64 { return 100 }, Open: func(Key) int64 { return 0 }}
	report := func(urgent bool) *Report {
		r, _ := q.Begin(ReportOptions{Active: slices.Values(active), Urgent: urgent})
		q.End(time.Time{}, leader.Handle(time.Time{}, "n", r, c))
		return r
	}
	report(false)
	counted = 0
	var decisions []Decision
	q.Acquire(time.Time{}, Connections, "app999", func(d Decision, _ Scope) { decisions = append(decisions, d) })
	if r := report(true); len(r.Usage) != 1 || counted > 2 || !slices.Equal(decisions, []Decision{Granted}) {
		t.Errorf("the report has %d usages after %d counts, and the decisions are %v", len(r.Usage), counted, decisions)
	}
}
