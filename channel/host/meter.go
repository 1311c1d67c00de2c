package host

import (
	"sync"
	"sync/atomic"
)

// OpenChannels has the numbers of open channels in one served partition.
type OpenChannels struct {
	Part  uint32
	Epoch uint64
	Apps  map[string]int64 // apps without open channels are omitted
}

// Metered has a host's open channels, and the number of channels that each app has opened here. Channels that were open when their partition
// arrived do not count as opened.
type Metered struct {
	Layout     uint64 // first epoch of the partitions' layout
	Partitions []OpenChannels
	Opened     map[string]uint64
}

// Meter returns the open channels. It omits partitions whose takeover is incomplete. Its cost depends on partitions and apps, not on channels.
func (h *Host) Meter() Metered {
	m := Metered{Opened: map[string]uint64{}}
	l := h.layout.Load()
	m.Layout = l.began
	for i := range l.parts {
		if open, ok := l.parts[i].meter(); ok {
			m.Partitions = append(m.Partitions, open)
		}
	}
	h.opened.Range(func(app, n any) bool {
		m.Opened[app.(string)] = n.(*atomic.Uint64).Load()
		return true
	})
	return m
}

// tallies are the open channels of a term by app.
type tallies struct {
	byApp    map[string]*tally // guarded by partition.mu
	settling atomic.Int64      // channels from the takeover that are not counted yet
}

// tally is one app's share, which its channels update.
type tally struct {
	open   atomic.Int64
	opened *atomic.Uint64 // of the host
	memory *account
	now    *atomic.Int64 // of the host, over all its partitions
}

// of returns an app's tally. partition.mu is held.
func (t *tallies) of(h *Host, app string) *tally {
	one := t.byApp[app]
	if one == nil {
		if t.byApp == nil {
			t.byApp = map[string]*tally{}
		}
		n, _ := h.opened.LoadOrStore(app, new(atomic.Uint64))
		now, _ := h.openNow.LoadOrStore(app, new(atomic.Int64))
		one = &tally{opened: n.(*atomic.Uint64), now: now.(*atomic.Int64), memory: h.accounting.account(app)}
		t.byApp[app] = one
	}
	return one
}

// openedHere is Host.opened: app → *atomic.Uint64.
type openedHere = sync.Map

// meter returns the open channels of a partition, or false if they are not known yet.
func (p *partition) meter() (open OpenChannels, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.at != serving || p.term.tallies.settling.Load() > 0 {
		return open, false
	}
	open = OpenChannels{Part: p.id, Epoch: p.term.epoch}
	for app, t := range p.term.tallies.byApp {
		if n := t.open.Load(); n > 0 {
			if open.Apps == nil {
				open.Apps = map[string]int64{}
			}
			open.Apps[app] = n
		}
	}
	return open, true
}

// tallied counts a channel for its app. One that was open before the term does not count as opened. a.mu is held.
func (a *activation) tallied(was, is bool) {
	if a.tally == nil {
		return
	}
	if is && !was && !a.settling {
		a.tally.opened.Add(1)
	}
	a.tally.open.Add(delta(was, is))
	a.tally.now.Add(delta(was, is))
	if changed := a.term.partition.host.cfg.OpenChanged; changed != nil && was != is {
		changed(a.state.App())
	}
}

// settled notes that a channel has finished its takeover, and reports whether it was the last. a.mu is held.
func (a *activation) settled() (last bool) {
	if !a.settling || a.state.Restoring() {
		return false
	}
	a.settling = false
	return a.term.tallies.settling.Add(-1) == 0
}

// OpenOfApp returns the number of an app's open channels on this node.
func (h *Host) OpenOfApp(app string) int64 {
	if now, ok := h.openNow.Load(app); ok {
		return now.(*atomic.Int64).Load()
	}
	return 0
}

// OpenApps yields the apps that have open channels on this node.
func (h *Host) OpenApps(yield func(app string) bool) {
	h.openNow.Range(func(app, now any) bool { return now.(*atomic.Int64).Load() == 0 || yield(app.(string)) })
}

// ChannelsInUse counts the channels of an app on this node for which State.InUse holds. settled is false while this node is taking
// over a partition, whose channels it may not know yet.
func (h *Host) ChannelsInUse(app string) (n int, settled bool) {
	settled = true
	l := h.layout.Load()
	for i := range l.parts {
		p := &l.parts[i]
		p.mu.Lock()
		settled = settled && p.at != rebuilding
		p.channels.ofApp(app, func(a *activation) bool {
			a.mu.Lock()
			if a.state.InUse() {
				n++
			}
			a.mu.Unlock()
			return true
		})
		p.mu.Unlock()
	}
	return n, settled
}
