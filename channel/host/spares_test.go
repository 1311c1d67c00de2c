package host

import (
	"slices"
	"testing"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/replication"
	"innkeeper/channel/serial"
)

func TestSparesMustReachIntoTheBacklog(t *testing.T) {
	second := func(n int64) channel.Stamp { return serial.At(n*1000, 0) }
	member := func(node string) replication.Replica {
		return replication.Replica{GatewayID: frame.GatewayID{Node: node}}
	}
	alone := replication.Record{InSync: []replication.Replica{member("a")}, Former: []string{"b"}, FormerUntil: second(100).Position()}
	for name, c := range map[string]struct {
		record              replication.Record
		since, evicted, now int64
		want                []string
	}{
		"still in sync":          {replication.Record{InSync: []replication.Replica{member("a"), member("b")}}, 1, 1, 500, []string{"b"}},
		"left recently":          {alone, 1, 50, 110, []string{"b"}},
		"left long ago":          {alone, 1, 1, 200, nil},
		"the owner restarted":    {alone, 105, 105, 110, nil},
		"a channel evicted some": {alone, 1, 105, 110, nil},
		"an older owner":         {replication.Record{InSync: alone.InSync}, 1, 1, 110, nil},
	} {
		record, _ := replication.DecodeRecord(c.record.Append(nil))
		r := newReplica(second(c.since), channel.Stamp{})
		r.channels[replicaKey{}] = &replicaChannel{stored: true}
		r.channels[replicaKey{}].History().MarkLost(second(c.evicted))
		if got := r.spares(&record, "a", second(c.now)); !slices.Equal(got, c.want) {
			t.Errorf("%s: spares are %v, want %v", name, got, c.want)
		}
	}
}

func TestNewReplicaNamesTheOneThatItReplaces(t *testing.T) {
	playStream(t, true, func(w *sea) {
		former := w.follower
		w.sink(former)
		w.followBy()
		w.commit(w.owner, false)
		w.settled()
		if got := *w.follower.disk.holders.Load(); len(got) != 1 || !slices.Equal(got[0].Spares, []string{former.id.Node}) {
			t.Errorf("the new replica has the holders %+v, want the spare %s", got, former.id.Node)
		}
	})
}
