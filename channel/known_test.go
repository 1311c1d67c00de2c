package channel

import (
	"fmt"
	"testing"
	"time"

	"innkeeper/channel/frame"
)

// resending keeps ids for longer than messages.
var resending = Settings{VacateDelay: 5 * time.Second, IdleClose: 60 * time.Second, Retention: 2 * time.Minute, Known: 185 * time.Second}

// sayFrom is say for a connection.
func (st *stand) sayFrom(conn, id, text string) string {
	st.t.Helper()
	p := &frame.Publish{App: "app", Name: "room", Req: 7, ConnID: conn, ID: id, Messages: []frame.Message{{Kind: frame.StringData, Data: []byte(text)}}}
	effects := st.s.Step(st.now, Input{Kind: InPublish, From: gwA, Publish: p}, nil)
	a, ok := effects[len(effects)-1].Message.(*frame.Published)
	if !ok || a.Refusal != frame.Accepted {
		st.t.Fatalf("publish answered with %+v", effects)
	}
	return a.Serial
}

// A client that comes back late says again what it published when the messages themselves are not kept any more.
func TestSaidAgainBehindTheRetention(t *testing.T) {
	for _, n := range []int{1, 3 * indexFrom} { // looked up in the list, then in the map
		st := newStand(t, resending)
		first := map[int]string{}
		for i := range n {
			first[i] = st.sayFrom("conn", fmt.Sprint("conn:", i), "x")
		}
		named := st.sayFrom("conn", "chosen", "x")
		rest := st.sayFrom("", "rest", "x")
		st.after(resending.Known - time.Second).tick()
		if r := st.recall(frame.History{}); len(r.Deliveries) > 0 || st.s.History().Empty() || len(st.entries()) > 0 {
			t.Fatalf("%d messages are kept for longer than the retention", len(r.Deliveries))
		}
		for i, serial := range first {
			if got := st.sayFrom("conn", fmt.Sprint("conn:", i), "x"); got != serial {
				t.Errorf("publish %d of %d was %s, said again it is %s", i, n, serial, got)
			}
			if got := st.sayFrom("other", fmt.Sprint("conn:", i), "x"); got == serial {
				t.Errorf("publish %d of %d is taken for another connection's", i, n)
			}
		}
		if got := st.sayFrom("other", "chosen", "x"); got != named { // whose id it is does not matter
			t.Errorf("the client's own id was %s, said again it is %s", named, got)
		}
		if got := st.sayFrom("", "rest", "x"); got == rest {
			t.Error("a publish that no connection can say again is known for longer than the retention")
		}
	}
	st := newStand(t, resending)
	first := st.sayFrom("conn", "conn:0", "x")
	st.after(resending.Known)
	if st.sayFrom("conn", "conn:0", "x") == first {
		t.Error("known again for longer than Known")
	}
}

// The state wakes up to forget ids, and is then nothing.
func TestKnownIDsExpire(t *testing.T) {
	const slack = 2 * time.Minute / expirySlack
	st := newStand(t, resending)
	st.sayFrom("conn", "conn:0", "x")
	st.after(time.Minute).tick().wakes(time.Minute + slack)
	st.after(time.Minute + slack).tick().wakes(resending.Known - 2*time.Minute)
	if r := st.recall(frame.History{}); len(r.Deliveries) > 0 || st.s.Done() {
		t.Errorf("%d messages, done=%v; want an id alone", len(r.Deliveries), st.s.Done())
	}
	st.after(resending.Known - 2*time.Minute).tick().wakes(0)
	if !st.s.History().Empty() || !st.s.Done() {
		t.Errorf("something is left: %+v", st.s.History())
	}
}

// What comes behind ids alone follows on the last publish, and who asks for what was before is told that it is gone.
func TestPublishBehindKnownIDs(t *testing.T) {
	st := newStand(t, resending)
	st.step(reg(gwA, 1, 1, 1, ""), "occupy").step(committed)
	old := st.sayFrom("conn", "conn:0", "x")
	st.after(150 * time.Second).tick()
	p := &frame.Publish{App: "app", Name: "room", ID: "conn:1", ConnID: "conn"}
	d := st.s.Step(st.now, Input{Kind: InPublish, From: gwB, Publish: p}, nil)[0].Message.(*frame.Delivery)
	if d.Prev != frame.SerialPosition(old) {
		t.Errorf("it comes after %s, want %s", d.Prev, frame.SerialPosition(old))
	}
	if r := st.recall(frame.History{After: old}); !r.Complete {
		t.Error("incomplete from the last publish on, behind which all is kept")
	}
	if r := st.recall(frame.History{After: "01699999999999-000@x"}); r.Complete {
		t.Error("complete from before what has expired")
	}
}

// A copy knows ids for as long as its owner, and so does who takes it over.
func TestCopyKnowsIDs(t *testing.T) {
	for at, want := range map[time.Duration][]bool{30 * time.Second: {true, true}, 100 * time.Second: {true, true}, 140 * time.Second: {false, true}} {
		st, r := newStand(t, resending), newFollower(resending, Stamp{})
		var first []string
		for i := range 2 {
			id := fmt.Sprint("conn:", i)
			first = append(first, st.sayFrom("conn", id, "x"))
			d := &frame.Delivery{Serial: first[i], ID: id, ConnID: "conn", TimeMs: st.now.UnixMs, Messages: []frame.Message{{}}}
			r.add(&frame.CopyPart{App: "app", Name: "room", Deliveries: []*frame.Delivery{d}}, resending, st.now.Since, st.now.UnixMs)
			st.after(40 * time.Second)
		}
		next := newStand(t, resending)
		next.now = st.now
		if r.Expire(next.after(at - 10*time.Second).now.time()) {
			t.Fatalf("after %v: the copy is let go", at)
		}
		next.s.Adopt(&r.Replica, false)
		for i, serial := range first {
			if got := next.sayFrom("conn", fmt.Sprint("conn:", i), "x"); (got == serial) != want[i] {
				t.Errorf("%v after the second: publish %d was %s, said again it is %s", at, i, serial, got)
			}
		}
	}
}
