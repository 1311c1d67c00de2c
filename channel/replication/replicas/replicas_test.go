package replicas

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"innkeeper/channel/frame"
	"innkeeper/channel/replication"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
)

// node has a log of its own, and the placement that it names.
type node struct {
	*Table
	log    *tablestest.Log
	placed atomic.Pointer[ring.Table]
}

func newNode() *node {
	n := &node{log: tablestest.New()}
	n.places(1, 7)
	n.Table = New(n.log, func() ring.Table { return *n.placed.Load() })
	return n
}

// places begins a layout of two partitions.
func (n *node) places(layout, epoch uint64) {
	n.placed.Store(&ring.Table{Began: layout, Slots: []ring.Slot{{Epoch: epoch}, {Epoch: epoch}}})
}

// commit writes who is in sync, and returns the answer: "" while there is none.
func (n *node) commit(layout uint64, part uint32, epoch uint64, nodes ...string) string {
	r := replication.Record{Epoch: epoch}
	for _, id := range nodes {
		r.InSync = append(r.InSync, replication.Replica{GatewayID: frame.GatewayID{Node: id, Boot: "1"}})
	}
	answer := make(chan bool, 1)
	n.Commit(layout, part, r, func(inForce bool) { answer <- inForce })
	synctest.Wait()
	select {
	case inForce := <-answer:
		if inForce {
			return "in force"
		}
		return "over"
	default:
		return ""
	}
}

// TestCommit: a record counts while its epoch is in force, however often the log has to be asked.
func TestCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		defer n.Close()
		if got := n.commit(1, 1, 7, "a", "b"); got != "in force" {
			t.Errorf("the owner's record is %q", got)
		}
		if r, epoch := n.Record(1, 1); epoch != 7 || r.Epoch != 7 || len(r.InSync) != 2 {
			t.Errorf("epoch %d, record %+v", epoch, r)
		}
		for what, answer := range map[string]string{"a former owner's": n.commit(1, 1, 6, "c"), "another layout's": n.commit(2, 1, 7, "c"), "a partition that is not there": n.commit(1, 2, 7, "c")} {
			if answer != "over" {
				t.Errorf("%s is %q", what, answer)
			}
		}
		if r, _ := n.Record(1, 1); r.Epoch != 7 || len(r.InSync) != 2 {
			t.Errorf("it was written over by %+v", r)
		}

		// Others write at the same time, and there is no leader for a while. Meanwhile the epoch ends.
		failures := []error{tables.ErrExists, &tables.Unavailable{Err: errors.New("no leader")}, tables.ErrExists}
		n.log.Fail = func(string, string) error {
			if len(failures) == 0 {
				return nil
			}
			defer func() { failures = failures[1:] }()
			return failures[0]
		}
		if got := n.commit(1, 0, 7, "a"); got != "" {
			t.Errorf("answered %q without a leader", got)
		}
		n.places(1, 8)
		synctest.Wait()
		if got := n.commit(1, 0, 8, "b"); got != "in force" {
			t.Errorf("the next owner's record is %q", got)
		}
		synctest.Wait()
		if r, _ := n.Record(1, 0); r.Epoch != 8 {
			t.Errorf("the record is %+v", r)
		}
	})
}

// TestCloseEndsWrites that find no leader.
func TestCloseEndsWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		n.log.Fail = func(string, string) error { return context.DeadlineExceeded }
		n.commit(1, 0, 7, "a")
		n.Close()
		if got := n.commit(1, 0, 7, "a"); got != "" {
			t.Errorf("after the end it answers %q", got)
		}
	})
}

// TestHolders: who was in sync and has restarted since counts only where nobody is left who was in sync all the time.
func TestHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		defer n.Close()
		n.commit(1, 1, 7, "a", "b")
		for boots, want := range map[string]string{"a1 b1 c1": "a b", "a2 b1 c1": "b", "a2 b2 c1": "a b", "b2": "b", "c1": ""} {
			var members []tables.Member
			for m := range strings.FieldsSeq(boots) {
				members = append(members, tables.Member{Node: m[:1], Boot: m[1:]})
			}
			if got := strings.Join(n.Holders(1, members), " "); got != want {
				t.Errorf("with %s they are %q, want %q", boots, got, want)
			}
		}
	})
}

// TestOldLayoutsArePruned: the messages of the layout before are still taken over, those of older ones are nowhere.
func TestOldLayoutsArePruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		defer n.Close()
		for _, layout := range []uint64{1, 20, 100} {
			n.places(layout, 7)
			n.commit(layout, 1, 7, "a")
			n.commit(layout, 0, 7, "a")
		}
		rows, _ := n.log.Rows(Name)
		var keys []string
		for _, r := range rows {
			keys = append(keys, r.Key)
		}
		if want := []string{"100/0", "100/1", "20/0", "20/1"}; !slices.Equal(keys, want) {
			t.Errorf("left are %v, want %v", keys, want)
		}
	})
}

// TestRestored: of a backup's rows the node that has it is in sync, and they keep their epochs.
func TestRestored(t *testing.T) {
	was := replication.Record{Epoch: 7, InSync: []replication.Replica{{GatewayID: frame.GatewayID{Node: "a", Boot: "1"}}, {GatewayID: frame.GatewayID{Node: "b", Boot: "2"}, Stream: 3}}}
	r, ok := replication.DecodeRecord(Restored("new", was.Append(nil)))
	if !ok || r.Epoch != 7 || len(r.InSync) != 1 || r.InSync[0].Node != "new" {
		t.Errorf("restored is %+v", r)
	}
	if row := Restored("new", []byte("of a later version")); row != nil {
		t.Errorf("a row that cannot be read becomes %q", row)
	}
}
