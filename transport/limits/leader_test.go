package limits

import (
	"testing"
	"time"
)

// TestNodesWithDifferentFilesAdmitClients: the leader has no such limit, and a third node has no limits at all and never reports.
func TestNodesWithDifferentFilesAdmitClients(t *testing.T) {
	connections, rate := Key{AppScope("shop"), Connections}, Key{AppScope("shop"), ConnectionRate}
	c := Cluster{Live: []string{"leader", "changed", "silent"}, Hard: func(Key) int64 { return 0 }, Open: func(Key) int64 { return 0 }}
	request := &Report{Declares: true, Usage: []Usage{{Key: connections, Waiting: 9, Hard: 5}}, Demands: []Demand{{rate, 9, 20}}}
	l, now := NewLeader(), time.Now()
	l.Handle(now, "leader", &Report{}, c)
	if a := l.Handle(now, "changed", request, c); !a.Grants[0].Pending {
		t.Errorf("before every node had time to report, the grant is %+v", a.Grants[0])
	}
	a := l.Handle(now.Add(silentAfter+time.Second), "changed", request, c)
	if g := a.Grants[0]; g.Amount != 5 || g.Hard != 5 || !g.Exhausted || a.Shares[0].Rate < 3 {
		t.Errorf("the node gets %+v and %+v", g, a.Shares[0])
	}
}

func TestBurstBetweenTwoReviewsIsNotLost(t *testing.T) {
	l, now, key := NewLeader(), time.Now(), Key{AppScope("shop"), MessageRate}
	report := func(asked uint64) {
		now = now.Add(time.Second)
		l.Handle(now, "a", &Report{Demands: []Demand{{key, asked, 1000}}}, Cluster{Live: []string{"a"}, Hard: func(Key) int64 { return 1000 }})
	}
	report(500)
	report(0)
	if got := l.Missed(now)[key]; got != 500 {
		t.Errorf("missed a rate of %v, want 500", got)
	}
	report(700)
	l.Missed(now)
	report(0)
	if got := l.Missed(now); len(got) != 0 {
		t.Errorf("rates that a review has seen count again: %v", got)
	}
	report(900)
	report(0)
	if got := l.Missed(now.Add(time.Hour)); len(got) != 0 {
		t.Errorf("a burst counts after an hour: %v", got)
	}
}
