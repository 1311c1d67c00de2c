package host

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/channel/frame"
)

// A congested link delays the history that a new owner fetches. That must not be mistaken for a replica that is gone.
func TestHistoryIsFetchedOverCongestedLink(t *testing.T) {
	for _, delay := range []time.Duration{3 * time.Second, 20 * time.Second} {
		t.Run(fmt.Sprint(delay), func(t *testing.T) {
			inSea(t, 3, func(t *testing.T, w *sea) {
				old, replica, next := w.owner, w.follower, w.ships[1]
				if next == replica {
					next = w.ships[2]
				}
				for range 20 {
					old.say()
				}
				w.settled()
				var takes atomic.Int32
				w.onHost = func(m frame.ToHost) {
					if m, ok := m.(*frame.CopyFetch); ok && m.Take && takes.Add(1) == 1 {
						w.link(replica.id, next.id).send(0, func() { time.Sleep(delay) })
					}
				}
				w.sink(old)
				w.commit(next, true)
				time.Sleep(delay)
				w.rest()
				if !next.host.Opened(0, w.epoch) || takes.Load() != 1 {
					t.Errorf("serving: %v, after %d transfers; want true after 1", next.host.Opened(0, w.epoch), takes.Load())
				}
			})
		})
	}
}
