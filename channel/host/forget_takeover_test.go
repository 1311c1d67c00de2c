package host

import (
	"sync"
	"testing"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
)

// TestDeletionDuringATakeover: messages that are deleted while a partition changes its owner are not in the history of the next one, wherever
// that was at the time.
func TestDeletionDuringATakeover(t *testing.T) {
	for name, c := range map[string]struct{ fetched, cut bool }{
		"the next owner has a replica":        {},
		"it is sent one":                      {fetched: true},
		"the number of partitions is changed": {cut: true},
	} {
		t.Run(name, func(t *testing.T) {
			inSea(t, 3, func(t *testing.T, w *sea) {
				for range 3 {
					w.owner.say()
				}
				w.settled()
				next := w.follower
				for _, s := range w.ships {
					if c.fetched && s != w.owner && s != w.follower {
						next = s
					}
				}
				var once sync.Once
				forget := func() {
					once.Do(func() {
						for _, s := range w.ships {
							s.host.Forget(channel.Forgotten{App: "app", Name: "room", UntilMs: time.Now().UnixMilli()})
						}
					})
				}
				if c.fetched {
					w.onHost = func(m frame.ToHost) {
						if _, ok := m.(*frame.CopyEnd); ok {
							go forget() // the messages are on their way
						}
					}
				} else {
					w.log.onRead = forget // the partition is about to open
				}
				if c.cut {
					w.cut(2, next)
				} else {
					w.sink(w.owner)
					w.commit(next, true)
				}
				w.settled()
				kept := func() (messages int) {
					p := w.owner.host.layout.Load().part(w.part())
					p.mu.Lock()
					defer p.mu.Unlock()
					p.channels.all(func(a *activation) bool {
						a.mu.Lock()
						defer a.mu.Unlock()
						for e := range a.state.History().Entries(channel.Stamp{}) {
							messages += len(e.Delivery.Messages)
						}
						return true
					})
					return messages
				}
				if n := kept(); n != 0 {
					t.Errorf("%d messages are back", n)
				}
				w.mu.Lock()
				w.created = nil // what comes is no change of those
				w.mu.Unlock()
				w.owner.say()
				w.settled()
				if n := kept(); n != 1 {
					t.Errorf("%d messages are kept, want the one that was published since", n)
				}
			})
		})
	}
}
