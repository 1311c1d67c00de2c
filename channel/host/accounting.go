package host

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/activeset"
	"innkeeper/channel"
	"innkeeper/channel/history"
	"innkeeper/channel/replication"
)

// Accounting tracks the estimated memory of a host's channels and replicas by app. It is safe for concurrent use, and nil is empty.
type Accounting struct {
	host           *Host
	accounts       sync.Map                // app → *account
	active         activeset.Set[*account] // those that hold memory, or did so recently
	owned, replica atomic.Int64
	added          atomic.Int64 // see Added

	mu       sync.Mutex              // below partition.mu
	replicas map[*replica]*partition // those that are charged, and the partitions in which they were created
}

// AppMemory is the memory of one app on one host, in bytes.
type AppMemory struct {
	Owned, Replica  int64
	Unused, Expired int64 // the parts of both that Host.DropIdle can free
}

type account struct {
	app            string
	member         activeset.Member
	owned, replica atomic.Int64
	added          atomic.Int64
	idle           [history.IdleExpired + 1]atomic.Int64
}

func (m *Accounting) account(app string) *account {
	a, ok := m.accounts.Load(app)
	if !ok {
		app = strings.Clone(app)
		a, _ = m.accounts.LoadOrStore(app, &account{app: app})
	}
	return a.(*account)
}

func (a *account) held() AppMemory {
	return AppMemory{a.owned.Load(), a.replica.Load(), a.idle[history.IdleUnused].Load(), a.idle[history.IdleExpired].Load()}
}

// use must be called after an account has changed.
func (m *Accounting) use(a *account) { m.active.Use(a.app, a, &a.member) }

// move replaces one footprint by another, and returns the difference in bytes.
func (a *account) move(was, is channel.Footprint) int64 {
	if was.Idle() != history.NotIdle {
		a.idle[was.Idle()].Add(-was.Bytes())
	}
	if is.Idle() != history.NotIdle {
		a.idle[is.Idle()].Add(is.Bytes())
	}
	return is.Bytes() - was.Bytes()
}

// charge updates the footprint of an owned channel. a.mu is held.
func (a *activation) charge(is channel.Footprint) {
	if grown := a.recharge(is); grown != 0 {
		a.tally.memory.added.Add(grown)
		a.term.partition.host.accounting.added.Add(grown)
	}
}

// recharge is charge for a change that does not count as added. It returns the difference in bytes.
func (a *activation) recharge(is channel.Footprint) (grown int64) {
	if is == a.charged || a.tally == nil {
		return 0
	}
	grown = a.tally.memory.move(a.charged, is)
	a.charged = is
	a.tally.memory.owned.Add(grown)
	a.term.partition.host.accounting.owned.Add(grown)
	a.term.partition.host.accounting.use(a.tally.memory)
	return grown
}

// charge updates the footprint of a channel of the replica.
func (r *replica) charge(app string, c *replicaChannel, is channel.Footprint) {
	if r.accounting == nil || is == c.charged {
		return
	}
	account := r.accounting.account(app)
	grown := account.move(c.charged, is)
	c.charged = is
	account.replica.Add(grown)
	r.accounting.replica.Add(grown)
	r.accounting.use(account)
}

// discharge takes all channels of the replica off the accounting.
func (r *replica) discharge() {
	for key, c := range r.channels {
		r.charge(key.app, c, 0)
	}
}

// track begins to charge a replica of a partition, whose lock is held. It returns the replica.
func (m *Accounting) track(p *partition, r *replica) *replica {
	r.accounting = m
	for key, c := range r.channels {
		r.charge(key.app, c, c.Footprint())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.replicas == nil {
		m.replicas = map[*replica]*partition{}
	}
	m.replicas[r] = p
	return r
}

// untrack stops charging a replica. The lock of its partition is held.
func (m *Accounting) untrack(r *replica) {
	if r.accounting == nil {
		return // its channels may belong to an owner by now
	}
	r.discharge()
	r.accounting = nil
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.replicas, r)
}

// Added returns a running total of the growth of the channels that this host owns, for one app and for all apps. Only the difference between
// two readings has a meaning. Channels that move between owners do not count, because the cluster holds them before and after.
func (m *Accounting) Added(app string) (bytes, total int64) {
	if a, ok := m.accounts.Load(app); ok {
		bytes = a.(*account).added.Load()
	}
	return bytes, m.added.Load()
}

// AllAdded returns Added for every app for which it is not 0. It resets that of the apps that are idle and hold no memory, so only one caller
// may use it.
func (m *Accounting) AllAdded() (apps map[string]int64, total int64) {
	if m == nil {
		return nil, 0
	}
	m.active.Expire(time.Now(), func(a *account) bool {
		holds := a.held() != AppMemory{}
		if !holds {
			a.added.Store(0)
		}
		return holds
	})
	apps = make(map[string]int64, m.active.Len())
	for app, a := range m.active.All {
		if added := a.added.Load(); added != 0 {
			apps[app] = added
		}
	}
	return apps, m.added.Load()
}

// Total returns the bytes of all channels and replicas.
func (m *Accounting) Total() int64 {
	if m == nil {
		return 0
	}
	return m.owned.Load() + m.replica.Load()
}

// Apps returns the apps that hold memory.
func (m *Accounting) Apps() map[string]AppMemory {
	if m == nil {
		return nil
	}
	m.releaseDropped()
	apps := make(map[string]AppMemory, m.active.Len())
	for app, a := range m.active.All {
		if held := a.held(); held != (AppMemory{}) {
			apps[app] = held
		}
	}
	return apps
}

// releaseDropped is a mark and sweep over the replicas, because package replication drops them without notice.
func (m *Accounting) releaseDropped() {
	m.mu.Lock()
	dropped := maps.Clone(m.replicas)
	m.mu.Unlock()
	if len(dropped) == 0 {
		return
	}
	m.host.eachPartition(func(p *partition) {
		for content := range p.replication.Histories() {
			delete(dropped, replicaOf(content))
		}
	})
	for r, p := range dropped {
		p.locked(func() { m.untrack(r) })
	}
}

func replicaOf(content replication.History) *replica { return content.(*replicaHistory).replica }

// eachPartition calls f for the partitions of the current and the previous layout, with the partition's lock held.
func (h *Host) eachPartition(f func(*partition)) {
	h.cutting.RLock()
	defer h.cutting.RUnlock()
	current := h.layout.Load()
	for _, l := range slices.DeleteFunc([]*layout{current, current.former.Load()}, func(l *layout) bool { return l == nil }) {
		for i := range l.parts {
			l.parts[i].locked(func() { f(&l.parts[i]) })
		}
	}
}

// Memory returns the host's accounting.
func (h *Host) Memory() *Accounting { return &h.accounting }
