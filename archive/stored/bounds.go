package stored

import (
	"maps"
	"sync/atomic"
	"time"

	"innkeeper/archive"
	"innkeeper/channel"
)

// boundsFollower applies changed namespace settings to the stored channels.
type boundsFollower struct {
	*env

	bounds  atomic.Pointer[map[string]channel.Persist]
	changed chan struct{} // holds one token when they have changed
}

// Bounds has all channels keep what Config.Persist says now, if the bounds of a namespace have changed. Messages beyond lower bounds make
// room at once. Those of channels that keep nothing on disk any more stay as long as the settings before said.
func (bf *boundsFollower) Bounds(bounds map[string]channel.Persist) {
	bf.bounds.Store(&bounds)
	notify(bf.changed)
}

// followBounds does what Bounds asks for. It leaves room in the queue for publishes.
func (bf *boundsFollower) followBounds(s *archive.Store) {
	for applied := (*map[string]channel.Persist)(nil); ; {
		select {
		case <-bf.changed:
		case <-bf.life.Done():
			return
		}
		bounds := bf.bounds.Load()
		if applied != nil && maps.Equal(*applied, *bounds) {
			continue
		}
		applied = bounds
		for d := s.Damage(); d != nil && d.Salvaging; d = s.Damage() { // salvaged channels return with their previous bounds
			if !bf.pause(fetchAgain) {
				return
			}
		}
		bf.check(s.Regroup(bf.life, func(c archive.Channel) (archive.Keep, bool) {
			for s.Waiting() > queueBytes/4 && bf.pause(10*time.Millisecond) {
			}
			keep := bf.Persist(c.App, c.Name)
			return keepOf(c.Name, keep), keep != (channel.Persist{})
		}))
		if bf.bounds.Load() != bounds {
			applied = nil // some channels may have got those that came meanwhile
		}
	}
}
