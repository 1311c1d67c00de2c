package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"innkeeper/cluster/ring"
	"innkeeper/cluster/wire"
)

// Repartition replaces all partitions with one for each of Slots. It is a single entry, so two layouts are never in effect simultaneously.
type Repartition struct {
	IfVersion uint64      // the Cluster.Table.Version on which it was planned
	Slots     []Placement // by partition of the new layout
	TimeMs    int64       // when this was decided, unix ms
}

// Placement names the owner and the follower of a partition in a new layout. An empty node ID means none.
type Placement struct{ Owner, Follower string }

// append encodes the command. It lists the node IDs once, and refers to them by number.
func (c *Repartition) append(dst []byte) []byte {
	dst = binary.AppendUvarint(cmdRepartition.head(dst), c.IfVersion)
	dst = binary.AppendVarint(dst, c.TimeMs)
	number := map[string]uint64{"": 0}
	var names []string
	for _, s := range c.Slots {
		for _, node := range []string{s.Owner, s.Follower} {
			if _, ok := number[node]; !ok {
				names = append(names, node)
				number[node] = uint64(len(names))
			}
		}
	}
	dst = binary.AppendUvarint(dst, uint64(len(names)))
	for _, node := range names {
		dst = wire.AppendBytes(dst, node)
	}
	dst = binary.AppendUvarint(dst, uint64(len(c.Slots)))
	for _, s := range c.Slots {
		dst = binary.AppendUvarint(dst, number[s.Owner])
		dst = binary.AppendUvarint(dst, number[s.Follower])
	}
	return dst
}

func decodeRepartition(b []byte) (*Repartition, error) {
	d := wire.Reader{Rest: b}
	c := &Repartition{IfVersion: d.Uvarint(), TimeMs: d.Varint()}
	names := []string{""}
	for range d.Count(MaxMembers) {
		names = append(names, d.String(MaxStringBytes))
	}
	node := func() string {
		n := d.Uvarint()
		if n >= uint64(len(names)) {
			d.Fail(fmt.Errorf("node %d of %d", n, len(names)-1))
			return ""
		}
		return names[n]
	}
	for range d.Count(maxPartitions) {
		c.Slots = append(c.Slots, Placement{Owner: node(), Follower: node()})
	}
	if err := d.End(); err != nil {
		return nil, err
	}
	if len(c.Slots) == 0 {
		return nil, fmt.Errorf("no partitions")
	}
	return c, nil
}

// repartition applies c atomically. Record numbers restart, because all epochs are new.
func (s *State) repartition(c *Repartition) error {
	if err := s.replaceSlots(c); err != nil {
		return err
	}
	n := len(s.slots)
	s.lastRecord = make([]uint64, n)
	for _, set := range s.sets.all() {
		set.parts = regroup(set.parts, n)
	}
	return nil
}

// replaceSlots installs the new layout, with an epoch above all earlier ones.
func (p *placement) replaceSlots(c *Repartition) error {
	switch {
	case p.clusterID == "":
		return ErrNotInitialised
	case c.IfVersion != p.version:
		return fmt.Errorf("%w: planned on %d, now %d", ErrConflict, c.IfVersion, p.version)
	case len(c.Slots) == len(p.slots):
		return fmt.Errorf("%w: there are %d partitions already", ErrInvalid, len(p.slots))
	}
	p.version++
	p.before = make([]uint64, len(p.slots))
	p.began++
	for part, slot := range p.slots {
		p.before[part] = slot.Epoch
		p.began = max(p.began, slot.Epoch+1)
	}
	p.slots = make([]ring.Slot, len(c.Slots))
	for part, s := range c.Slots {
		p.slots[part] = ring.Slot{Owner: s.Owner, Follower: s.Follower, Epoch: p.began}
	}
	return nil
}

// regroup divides the same entries into n partitions. Partitions are ranges of keys, so most blocks are reused. Earlier views may share
// them, so they are copied on write.
func regroup(old []partition, n int) []partition {
	gen := uint64(0)
	for i := range old {
		gen = max(gen, old[i].gen+1)
	}
	next := make([]partition, n)
	for i := range next {
		next[i].gen, next[i].listGen = gen, gen
	}
	for i := range old {
		for _, ref := range old[i].list {
			regroupBlock(next, ref.block)
		}
	}
	return next
}

// regroupBlock gives each partition its run of a block's entries.
func regroupBlock(next []partition, b *block) {
	for start := 0; start < len(b.data); {
		part := ring.Partition(entryHash(b.data[start:]), len(next))
		end, count := start, 0
		for end < len(b.data) && ring.Partition(entryHash(b.data[end:]), len(next)) == part {
			end += entrySize(b.data[end:])
			count++
		}
		run := b
		if end-start < len(b.data) {
			run = &block{gen: next[part].gen, data: slices.Clone(b.data[start:end])}
		}
		p := &next[part]
		p.list = append(p.list, blockRef{first: entryHash(run.data), block: run})
		p.count += count
		p.capacity += cap(run.data)
		start = end
	}
}

// appendLayout encodes the first epoch of the current layout and the last epochs of the previous one. The first layout has no encoding.
func (p *placement) appendLayout(dst []byte) []byte {
	if p.began == 0 {
		return dst
	}
	dst = binary.AppendUvarint(dst, p.began)
	for _, epoch := range p.before {
		dst = binary.AppendUvarint(dst, epoch)
	}
	return dst
}

func (p *placement) loadLayout(b []byte) error {
	d := wire.Reader{Rest: b}
	p.began = d.Uvarint()
	if d.Err == nil && p.began == 0 {
		return errors.New("the layout begins at epoch 0")
	}
	for d.Err == nil && len(d.Rest) > 0 {
		p.before = append(p.before, d.Uvarint())
	}
	return d.Err
}
