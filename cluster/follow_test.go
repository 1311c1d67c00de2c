package cluster

import (
	"fmt"
	"slices"
	"testing"

	"innkeeper/cluster/ring"
)

// followRecorder is an Observer that wants followers.
type followRecorder struct {
	*recorder
	follows []string
}

func (r *followRecorder) Follow(part uint32, order []Link) {
	s := fmt.Sprint("follow ", part)
	for _, l := range order {
		s += fmt.Sprint(" ", l.Node, "/", l.Boot, " ", l.Session)
	}
	r.follows = append(r.follows, s)
}

func (r *followRecorder) Parted(from Peer, session uint64) {
	r.follows = append(r.follows, fmt.Sprint("parted ", from.Node, "/", from.Boot, " ", session))
}

func TestFollowersAreTold(t *testing.T) {
	me := Peer{"a", "a1"}
	v := viewOf(3, member("a", "a1", Alive), member("b", "b1", Alive))
	v.Table.Slots = []ring.Slot{{Owner: "a", Follower: "b", Epoch: 1}, {Owner: "b", Follower: "a", Epoch: 1}, {Owner: "a", Epoch: 1}}
	rec := &followRecorder{recorder: newRecorder()}
	told := observerState{observer: rec, me: me}
	expect := func(name string, view *View, up map[string]standing, want ...string) {
		t.Helper()
		rec.follows = nil
		told.update(view, up, true, false)
		if !slices.Equal(rec.follows, want) {
			t.Errorf("%s: got %q, want %q", name, rec.follows, want)
		}
	}
	self := standing{"a1", 1}
	expect("no link", v, map[string]standing{"a": self}, "follow 0", "follow 2")
	expect("a link", v, map[string]standing{"a": self, "b": {"b1", 2}}, "follow 0 b/b1 2", "follow 2 b/b1 2")
	expect("again", v, map[string]standing{"a": self, "b": {"b1", 2}})
	expect("a new session", v, map[string]standing{"a": self, "b": {"b1", 3}}, "parted b/b1 2", "follow 0 b/b1 3", "follow 2 b/b1 3")
	expect("another boot", v, map[string]standing{"a": self, "b": {"b2", 4}}, "parted b/b1 3", "follow 0", "follow 2")
	expect("no link again", v, map[string]standing{"a": self}, "parted b/b2 4")

	back := *v
	back.Table.Slots = []ring.Slot{{Owner: "a", Follower: "b", Epoch: 3}, {Owner: "b", Follower: "a", Epoch: 1}, {Owner: "a", Follower: "b", Epoch: 1}}
	expect("a link, and another tenure", &back, map[string]standing{"a": self, "b": {"b1", 5}}, "follow 0 b/b1 5", "follow 2 b/b1 5")
	back2 := back
	back2.Table.Slots = []ring.Slot{{Owner: "a", Follower: "b", Epoch: 5}, {Owner: "b", Follower: "a", Epoch: 1}, {Owner: "b", Follower: "a", Epoch: 2}}
	expect("a tenure begins", &back2, map[string]standing{"a": self, "b": {"b1", 5}}, "follow 0 b/b1 5")
}

// The committed follower comes first, then whoever the ring names; members that leave are last.
func TestOrderOfReplicas(t *testing.T) {
	me := Peer{"a", "a1"}
	v := viewOf(1, member("a", "a1", Alive), member("b", "b1", Alive), member("c", "c1", Alive), member("d", "d1", Alive), member("e", "e1", Leaving))
	next := slices.DeleteFunc(ring.Order(0, []string{"b", "c", "d"}), func(n string) bool { return n == "c" })
	v.Table.Slots = []ring.Slot{{Owner: "a", Follower: "c", Epoch: 1}}
	rec := &followRecorder{recorder: newRecorder()}
	told := observerState{observer: rec, me: me}
	up := map[string]standing{"a": {"a1", 1}, "b": {"b1", 2}, "c": {"c1", 2}, "d": {"d1", 2}, "e": {"e1", 2}}
	told.update(v, up, true, false)
	if want := fmt.Sprintf("follow 0 c/c1 2 %s/%[1]s1 2 %s/%[2]s1 2 e/e1 2", next[0], next[1]); !slices.Equal(rec.follows, []string{want}) {
		t.Errorf("got %q, want %q", rec.follows, want)
	}
}
