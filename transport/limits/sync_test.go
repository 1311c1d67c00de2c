package limits

import (
	"testing"
	"time"
)

// TestNodesWithDifferentFilesAdmitClients: the leader has no such limit, and a third node has no limits at all and never reports.
func TestNodesWithDifferentFilesAdmitClients(t *testing.T) {
	connections, rate := Key{AppScope("shop"), Connections}, Key{AppScope("shop"), ConnectionRate}
	c := Cluster{Live: []string{"leader", "changed", "silent"}, Hard: func(Key) int64 { return 0 }, Open: func(Key) int64 { return 0 }}
	request := &Sync{Declares: true, Holds: []Hold{{Key: connections, Want: 9, Hard: 5}}, Demands: []Demand{{rate, 9, 20}}}
	l, now := NewLeader(), time.Now()
	l.Sync(now, "leader", &Sync{}, c)
	if a := l.Sync(now, "changed", request, c); !a.Grants[0].Unheard {
		t.Errorf("before every node had time to report, the grant is %+v", a.Grants[0])
	}
	a := l.Sync(now.Add(silentAfter+time.Second), "changed", request, c)
	if g := a.Grants[0]; g.Give != 5 || g.Hard != 5 || !g.Full || a.Shares[0].Rate < 3 {
		t.Errorf("the node gets %+v and %+v", g, a.Shares[0])
	}
}
