package stored

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"innkeeper/actor/std/wakeup"
	"innkeeper/archive"
	"innkeeper/channel"
	"innkeeper/cluster/ring"
)

// A damaged store keeps accepting writes, so the node stays in its in-sync replica sets. It never passes for complete, though: its own
// reads of affected channels include the nodes that have what it lost, or fail, and other nodes get an error from it.

// repairState is the progress of a repair. It is not persisted, because repeating a finished repair only compares digests.
type repairState struct {
	wake wakeup.Signal // signals a change of archive.Damage

	mu          sync.Mutex
	corruptions uint64 // the value of Store.Corruptions that partitions belongs to
	partitions  map[place]partitionRepair
	changed     chan struct{} // closed when a partition changes; nil while no read waits
}

// partitionRepair is the state of one partition of a damaged store.
type partitionRepair struct {
	sources      []string // nodes that together have everything that this one may have lost; nil: not found yet
	unrepairable bool     // no sources were found for some time
	repaired     bool
}

func (r *repairState) get(corruptions uint64, at place) partitionRepair {
	r.mu.Lock()
	defer r.mu.Unlock()
	if corruptions != r.corruptions {
		return partitionRepair{}
	}
	return r.partitions[at]
}

// update changes the state of a partition, unless newer damage has been found.
func (r *repairState) update(corruptions uint64, at place, change func(*partitionRepair)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if corruptions < r.corruptions {
		return
	}
	if corruptions > r.corruptions || r.partitions == nil {
		r.corruptions, r.partitions = corruptions, map[place]partitionRepair{}
	}
	p := r.partitions[at]
	change(&p)
	r.partitions[at] = p
}

// wakeReaders makes the reads that failed try again.
func (r *repairState) wakeReaders() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

func (r *repairState) nextChange() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed == nil {
		r.changed = make(chan struct{})
	}
	return r.changed
}

// damageView is the damage of a store at one moment.
type damageView struct {
	*archive.Damage // nil: none
	corruptions     uint64
	table           ring.Table
	repair          *repairState
}

// damageGuard decides which reads a damaged store may answer.
type damageGuard struct {
	*env

	repair repairState
}

func (dg *damageGuard) viewDamage(s *archive.Store) damageView {
	v := damageView{corruptions: s.Corruptions(), repair: &dg.repair} // read first: the count changes after Damage does
	if v.Damage = s.Damage(); v.Damage != nil {
		v.table = dg.Cluster.Table()
	}
	return v
}

func (v damageView) placeOf(hash uint64) place {
	return place{v.table.Began, ring.Partition(hash, len(v.table.Slots))}
}

func (v damageView) hashes(at place) channel.Holders {
	return channel.Holders{First: ring.First(at.part, len(v.table.Slots)), Last: ring.Last(at.part, len(v.table.Slots))}
}

// affects reports whether a channel in a hash range may be incomplete.
func (v damageView) affects(first, last uint64) bool {
	if v.Damage == nil {
		return false
	}
	if v.Salvaging || len(v.table.Slots) == 0 {
		return true
	}
	for at := v.placeOf(first); at.part <= v.placeOf(last).part; at.part++ {
		h := v.hashes(at)
		if (v.Unknown || len(v.Within(max(first, h.First), min(last, h.Last))) > 0) && !v.repair.get(v.corruptions, at).repaired {
			return true
		}
	}
	return false
}

// pending lists the partitions that await repair.
func (v damageView) pending() (list []place) {
	for i := range v.table.Slots {
		at := place{v.table.Began, uint32(i)}
		if h := v.hashes(at); v.affects(h.First, h.Last) {
			list = append(list, at)
		}
	}
	return list
}

func (dg *damageGuard) damagedPartitions(s *archive.Store) (damaged, unrepairable int) {
	v := dg.viewDamage(s)
	for _, at := range v.pending() {
		if damaged++; dg.repair.get(v.corruptions, at).unrepairable {
			unrepairable++
		}
	}
	return damaged, unrepairable
}

// isDamaged also recognizes the error of another node, which arrives as text.
func isDamaged(err error) bool {
	return err != nil && strings.Contains(err.Error(), archive.ErrDamaged.Error())
}

// checkPartition returns archive.ErrDamaged if a partition may be incomplete.
func (dg *damageGuard) checkPartition(s *archive.Store, at place) error {
	v := dg.viewDamage(s)
	h := channel.Holders{Last: 1<<64 - 1} // the range of a partition of another layout is unknown
	if at.layout == v.table.Began && int(at.part) < len(v.table.Slots) {
		h = v.hashes(at)
	}
	if v.affects(h.First, h.Last) {
		return archive.ErrDamaged
	}
	return nil
}

// readGuard keeps one read by this node from returning an incomplete result.
type readGuard struct {
	dg          *damageGuard
	store       *archive.Store
	corruptions uint64
	sources     []string // nodes that the read must include
	changed     <-chan struct{}
}

// guardRead fails if a channel may be incomplete and no other node is known to have the rest.
func (dg *damageGuard) guardRead(s *archive.Store, c archive.Channel) (readGuard, error) {
	g := readGuard{dg: dg, store: s, corruptions: s.Corruptions()}
	if s.Damage() == nil {
		return g, nil
	}
	g.changed = dg.repair.nextChange()
	v := dg.viewDamage(s)
	if !v.affects(c.Hash, c.Hash) {
		return g, nil
	}
	var p partitionRepair
	if len(v.table.Slots) > 0 {
		p = dg.repair.get(v.corruptions, v.placeOf(c.Hash))
	}
	if g.sources = p.sources; p.unrepairable {
		return g, fmt.Errorf("channel %q is damaged on node %s, and %w: %s", c.Name, dg.Node, channel.ErrDamaged, lossRemedy)
	} else if p.sources == nil {
		return g, g.retry()
	}
	return g, nil
}

// retry returns an error that makes the channel repeat the read when the repair has progressed.
func (g readGuard) retry() error {
	if g.changed == nil {
		g.changed = g.dg.repair.nextChange()
	}
	return errors.Join(archive.ErrDamaged, channel.ErrDamaged, &channel.UnlocatedError{Nodes: []string{"its replicas"}, Known: g.changed})
}

func (g readGuard) withSources(peers []string) []string {
	for _, node := range g.sources {
		if !slices.Contains(peers, node) {
			peers = append(peers, node)
		}
	}
	return peers
}

// tolerates reports whether the read may treat a node that failed as stopped.
func (g readGuard) tolerates(node string, err error) bool {
	return isDamaged(err) && !slices.Contains(g.sources, node)
}

// check returns the final result of the read.
func (g readGuard) check(err error) error {
	if g.store.Corruptions() != g.corruptions || errors.Is(err, archive.ErrDamaged) {
		return g.retry()
	}
	return err
}

// intactStore is a remote.Source that refuses to read what may be incomplete.
type intactStore struct {
	dg    *damageGuard
	store *archive.Store
}

func (i intactStore) guard(first, last uint64, read func() error) error {
	v := i.dg.viewDamage(i.store)
	if v.affects(first, last) {
		return archive.ErrDamaged
	}
	if err := read(); err != nil || i.store.Corruptions() == v.corruptions {
		return err
	}
	return archive.ErrDamaged
}

func (i intactStore) Read(c archive.Channel, r archive.Range, yield func(archive.Serial, []byte) bool) error {
	return i.guard(c.Hash, c.Hash, func() error { return i.store.Read(c, r, yield) })
}

func (i intactStore) Changes(c archive.Channel, from, to archive.Serial, yield func(of, at archive.Serial, data []byte) bool) error {
	return i.guard(c.Hash, c.Hash, func() error { return i.store.Changes(c, from, to, yield) })
}

func (i intactStore) Channels(first, last uint64, after archive.Channel, yield func(archive.Channel, archive.Usage) bool) error {
	return i.guard(first, last, func() error { return i.store.Channels(first, last, after, yield) })
}

func (i intactStore) Digests(c archive.Channel, r archive.Range, yield func(archive.Digest) bool) error {
	return i.guard(c.Hash, c.Hash, func() error { return i.store.Digests(c, r, yield) })
}
