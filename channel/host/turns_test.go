package host

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
)

// An owner whose term goes back far enough, by itself or by what it took over, knows everything that may be said again.
func TestTurnsAreKeptByWhoKnowsNothing(t *testing.T) {
	say := func(w *sea, n int64) frame.Refusal {
		var why frame.Refusal
		done := make(chan struct{})
		to := w.ships[len(w.ships)-1]
		to.mu.Lock()
		to.req++
		p := &frame.Publish{App: "app", Name: "turns", Req: to.req, ConnID: "conn", MsgSerial: n, ID: fmt.Sprint("conn:", n), Messages: []frame.Message{{Name: "m"}}}
		to.answers = map[uint64]func(*frame.Published){p.Req: func(m *frame.Published) { why = m.Refusal; close(done) }}
		to.tell(p)
		to.mu.Unlock()
		<-done
		return why
	}
	for _, c := range []struct {
		what string
		sink int           // how many ships fall before the next owner comes
		age  time.Duration // of the first term by then
		want frame.Refusal
	}{
		{"a copy, which goes back far", 1, 5 * time.Minute, frame.Accepted},
		{"a copy of little", 1, time.Second, frame.OutOfTurn},
		{"no copy", 2, 5 * time.Minute, frame.OutOfTurn},
	} {
		t.Run(c.what, func(t *testing.T) {
			inSea(t, 3, func(t *testing.T, w *sea) {
				time.Sleep(c.age)
				synctest.Wait()
				w.lossy = true
				old, follower := w.owner, w.follower
				w.sink(old)
				if c.sink > 1 {
					w.sink(follower)
				}
				w.commit(w.ships[0], true)
				w.settled()
				if why := say(w, 12); why != frame.Accepted {
					t.Fatalf("refused: %d", why)
				}
				if why := say(w, 6); why != c.want {
					t.Errorf("refusal %d, want %d", why, c.want)
				}
			})
		})
	}
}
