package stored

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/archive"
	"innkeeper/channel"
)

// Bounds has what each namespace of an app keeps on disk, by namespace ID. It omits those that keep nothing, and is nil if the app does not exist.
type Bounds map[string]channel.Persist

// boundsFollower applies changed namespace settings to the stored channels.
type boundsFollower struct {
	*env

	changed wakeup.Signal // holds one token when pending has grown

	boundsMu sync.Mutex
	bounds   map[string]Bounds // by app
	pending  []group           // whose bounds have changed
}

// group is a namespace of an app.
type group struct{ app, namespace string }

// SetBounds has channels keep what Config.Persist says now, if the bounds of one of the apps have changed. Messages beyond lower bounds make
// room after Config.EraseDelay. Those of channels that keep nothing on disk any more stay as long as the settings before said.
func (bf *boundsFollower) SetBounds(byApp map[string]Bounds) {
	bf.boundsMu.Lock()
	defer bf.boundsMu.Unlock()
	for app, bounds := range byApp {
		if changed := bf.advanceRetention(app, bounds); len(changed) > 0 {
			bf.pending = append(bf.pending, changed...)
			bf.changed.Raise()
		}
		for namespace, keep := range bounds {
			if bf.bounds[app][namespace] != keep {
				bf.pending = append(bf.pending, group{app, namespace})
				bf.changed.Raise()
			}
		}
		if bf.bounds[app] = maps.Clone(bounds); len(bounds) == 0 {
			delete(bf.bounds, app)
		}
	}
}

// affectsStored reports whether a namespace whose bounds have changed since the last call has channels in the store.
func (bf *boundsFollower) affectsStored(s *archive.Store) bool {
	bf.boundsMu.Lock()
	pending := bf.pending
	bf.pending = nil
	bf.boundsMu.Unlock()
	for _, g := range pending {
		// "" applies to the whole app. Channels that were stored only for rules may belong to the namespace.
		if g.namespace == "" || s.HasGroup(g.app, g.namespace) || s.HasGroup(g.app, archive.BacklogGroup) {
			return true
		}
	}
	return false
}

// followBounds does what SetBounds asks for. It leaves room in the queue for publishes.
func (bf *boundsFollower) followBounds(s *archive.Store) {
	for {
		select {
		case <-bf.changed:
		case <-bf.life.Done():
			return
		}
		for d := s.Damage(); d != nil && d.Salvaging; d = s.Damage() { // salvaged channels return with their previous bounds
			if !bf.pause(fetchAgain) {
				return
			}
		}
		if !bf.affectsStored(s) {
			continue
		}
		if s.Corruptions() > 0 { // the records of salvaged channels may be lost
			bf.adoptStoredLimits(s)
		}
		bf.check(s.Regroup(bf.life, func(c archive.Channel) (archive.Keep, bool) {
			for s.Waiting() > queueBytes/4 && bf.pause(10*time.Millisecond) {
			}
			keep := cmp.Or(bf.Persist(c.App, c.Name), bf.retentions.of(c).Wanted)
			return bf.keepOnDisk(c, keep), keep != (channel.Persist{})
		}))
	}
}
