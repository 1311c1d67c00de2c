package raftstore

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"innkeeper/cluster/wire"
)

// mirrorPageBytes is the amount of row data after which a page ends. It keeps a page far below the size limit of a response.
const mirrorPageBytes = 1 << 20

// image is the mirrored part of the state: members, placement and tables. It is immutable.
type image struct {
	index uint64 // Raft index at which the source had this state
	placement
	tables map[string]*table
	leadership
}

// leadership is what the source knows about the Raft group.
type leadership struct {
	term    uint64
	leader  string
	servers []ServerInfo
}

// mirrorRequest describes what a mirror has, so that the source can send the difference.
type mirrorRequest struct {
	wait    bool // hold the request until there is a difference
	version uint64
	term    uint64
	leader  string
	tables  map[string]uint64 // versions
}

func (m *image) request(wait bool) mirrorRequest {
	r := mirrorRequest{wait: wait, version: m.version, term: m.term, leader: m.leader, tables: map[string]uint64{}}
	for name, tb := range m.tables {
		r.tables[name] = tb.version
	}
	return r
}

func (r mirrorRequest) append(dst []byte) []byte {
	dst = binary.AppendUvarint(wire.AppendBool(dst, r.wait), r.version)
	dst = wire.AppendBytes(binary.AppendUvarint(dst, r.term), r.leader)
	for name, version := range r.tables {
		dst = binary.AppendUvarint(wire.AppendBytes(dst, name), version)
	}
	return dst
}

func decodeMirrorRequest(b []byte) (mirrorRequest, error) {
	d := wire.Reader{Rest: b}
	r := mirrorRequest{wait: d.Bool(), version: d.Uvarint(), term: d.Uvarint(), leader: d.String(stringBytesMax), tables: map[string]uint64{}}
	for len(d.Rest) > 0 {
		name := d.String(tableNameMax)
		r.tables[name] = d.Uvarint()
	}
	return r, d.End()
}

// mirrorPage is the difference between a source's state and a request.
type mirrorPage struct {
	index uint64
	leadership
	placement *placement // nil if the mirror's is as new
	tables    []tableDelta
	more      bool // the page is full, and the mirror must ask again
}

// tableDelta brings a table up to a version. Each write gives its row a new version, so a version identifies a row.
type tableDelta struct {
	name    string
	version uint64
	written []Row
	// If pruned is set, kept lists the versions of the older rows that still exist, in ascending order.
	pruned bool
	kept   []uint64
}

// addTable adds the changes of a table after a version, as far as they fit in room bytes. It returns the remaining room.
func (p *mirrorPage) addTable(f *frozenTable, after uint64, room int) int {
	delta := tableDelta{name: f.name, version: f.version}
	for _, shard := range f.shards {
		for key, r := range shard {
			if r.version > after {
				delta.written = append(delta.written, Row{Key: key, Value: r.value, ExpireMs: r.expireMs, Version: r.version})
			} else {
				delta.kept = append(delta.kept, r.version)
			}
		}
	}
	// If the written rows account for every change, nothing was deleted.
	if delta.pruned = f.version-after != uint64(len(delta.written)); !delta.pruned {
		delta.kept = nil
	}
	slices.Sort(delta.kept)
	slices.SortFunc(delta.written, func(a, b Row) int { return cmp.Compare(a.Version, b.Version) })
	for i, r := range delta.written {
		if room -= len(r.Key) + len(r.Value); room <= 0 {
			delta.written, delta.version, p.more = delta.written[:i+1], r.Version, true
			break
		}
	}
	p.tables = append(p.tables, delta)
	return room
}

// apply returns the table after the delta. old may be nil.
func (d *tableDelta) apply(old *table) *table {
	next := &table{version: d.version}
	set := func(key string, r row) {
		shard := &next.shards[shardOf(key)]
		if shard.rows == nil {
			shard.rows = map[string]row{}
		}
		shard.rows[key] = r
	}
	if old != nil {
		for _, shard := range old.shards {
			for key, r := range shard.rows {
				if _, kept := slices.BinarySearch(d.kept, r.version); kept || !d.pruned {
					set(key, r)
				}
			}
		}
	}
	for _, r := range d.written {
		set(r.Key, row{value: r.Value, expireMs: r.ExpireMs, version: r.Version})
	}
	return next
}

// with returns the image after a page that answers its request. The result is consistent only if the page is the last one.
func (m *image) with(p *mirrorPage) *image {
	next := &image{index: p.index, placement: m.placement, tables: maps.Clone(m.tables), leadership: p.leadership}
	if p.placement != nil {
		next.placement = *p.placement
	}
	for i := range p.tables {
		next.tables[p.tables[i].name] = p.tables[i].apply(m.tables[p.tables[i].name])
	}
	return next
}

func (p *mirrorPage) append(dst []byte) []byte {
	dst = binary.AppendUvarint(wire.AppendBool(dst, p.more), p.index)
	dst = wire.AppendBytes(binary.AppendUvarint(dst, p.term), p.leader)
	dst = binary.AppendUvarint(dst, uint64(len(p.servers)))
	for _, s := range p.servers {
		dst = wire.AppendBool(wire.AppendBytes(wire.AppendBytes(dst, s.ID), s.Addr), s.Voter)
	}
	if dst = wire.AppendBool(dst, p.placement != nil); p.placement != nil {
		// The encoding is that of a snapshot of a state without events.
		s := newState()
		s.placement, s.taken = *p.placement, make([]uint64, len(p.placement.slots))
		dst = wire.AppendBytes(wire.AppendBytes(dst, s.appendHead(nil)), s.appendLayout(nil))
	}
	for _, t := range p.tables {
		dst = wire.AppendBool(binary.AppendUvarint(wire.AppendBytes(dst, t.name), t.version), t.pruned)
		dst = binary.AppendUvarint(dst, uint64(len(t.kept)))
		previous := uint64(0)
		for _, version := range t.kept {
			dst, previous = binary.AppendUvarint(dst, version-previous), version
		}
		dst = binary.AppendUvarint(dst, uint64(len(t.written)))
		for _, r := range t.written {
			dst = wire.AppendBytes(wire.AppendBytes(dst, r.Key), r.Value)
			dst = binary.AppendUvarint(binary.AppendVarint(dst, r.ExpireMs), r.Version)
		}
	}
	return dst
}

func decodeMirrorPage(b []byte) (*mirrorPage, error) {
	d := wire.Reader{Rest: b}
	p := &mirrorPage{more: d.Bool(), index: d.Uvarint(), leadership: leadership{term: d.Uvarint(), leader: d.String(stringBytesMax)}}
	for range d.Count(membersMax) {
		p.servers = append(p.servers, ServerInfo{ID: d.String(stringBytesMax), Addr: d.String(stringBytesMax), Voter: d.Bool()})
	}
	if d.Bool() {
		s, head, layout := newState(), d.Bytes(len(b)), d.Bytes(len(b))
		err := s.readHead(head)
		if err == nil && len(layout) > 0 {
			err = s.loadLayout(layout)
		}
		if err != nil {
			return nil, fmt.Errorf("placement: %w", err)
		}
		p.placement = &s.placement
	}
	for len(d.Rest) > 0 {
		t := tableDelta{name: d.String(tableNameMax), version: d.Uvarint(), pruned: d.Bool()}
		previous := uint64(0)
		for range d.Count(len(b)) {
			previous += d.Uvarint()
			t.kept = append(t.kept, previous)
		}
		for n := d.Count(len(b)); n > 0 && d.Err == nil; n-- {
			t.written = append(t.written, Row{
				Key: d.String(tableKeyMax), Value: slices.Clone(d.Bytes(tableValueMax)), ExpireMs: d.Varint(), Version: d.Uvarint(),
			})
		}
		p.tables = append(p.tables, t)
	}
	return p, d.End()
}
