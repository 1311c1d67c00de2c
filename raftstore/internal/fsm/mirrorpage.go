package fsm

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"innkeeper/cluster/wire"
)

// mirrorPageBytes is the amount of row data after which a page ends. It keeps a page far below the size limit of a response.
const mirrorPageBytes = 1 << 20

// mirrorPage is the difference between a source's state and a request.
type mirrorPage struct {
	index uint64
	Leadership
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
	// removed lists keys instead.
	removed []string
}

// How a tableDelta says which rows are gone.
const (
	noneRemoved byte = iota
	keptVersions
	removedKeys
)

// addTable adds the changes of a table after a version, as far as they fit in room bytes. It returns the remaining room.
func (p *mirrorPage) addTable(f *TableView, after uint64, room int) int {
	delta := tableDelta{name: f.name, version: f.version}
	for r := range f.all {
		if r.Version > after {
			delta.written = append(delta.written, r)
		} else {
			delta.kept = append(delta.kept, r.Version)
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

// apply returns the table after the delta. old may be nil. It is not modified, and shares its unchanged rows with the result.
func (d *tableDelta) apply(old *table) *table {
	next := newTable()
	if old != nil {
		next.rows = old.cloneRows()
	}
	next.version, next.mirrored = d.version, true
	var changed []string
	if d.pruned && old != nil {
		for r := range (TableView{rows: old.rows}).all {
			if _, kept := slices.BinarySearch(d.kept, r.Version); !kept {
				next.rows.Delete(r)
				changed = append(changed, r.Key)
			}
		}
	}
	for _, key := range d.removed {
		next.rows.Delete(Row{Key: key})
		changed = append(changed, key)
	}
	for _, r := range d.written {
		next.rows.ReplaceOrInsert(r)
		changed = append(changed, r.Key)
	}
	if old != nil && d.version > old.version {
		next.recent = old.recent.withAll(changed, d.version-old.version, next.rows.Len())
	}
	return next
}

func (p *mirrorPage) append(dst []byte) []byte {
	dst = binary.AppendUvarint(wire.AppendBool(dst, p.more), p.index)
	dst = wire.AppendBytes(binary.AppendUvarint(dst, p.Term), p.Leader)
	dst = binary.AppendUvarint(dst, uint64(len(p.Servers)))
	for _, s := range p.Servers {
		dst = wire.AppendBool(wire.AppendBytes(wire.AppendBytes(dst, s.ID), s.Addr), s.Voter)
	}
	if dst = wire.AppendBool(dst, p.placement != nil); p.placement != nil {
		// The encoding is that of a snapshot of a state without events.
		s := New()
		s.placement, s.lastRecord = *p.placement, make([]uint64, len(p.placement.slots))
		dst = wire.AppendBytes(wire.AppendBytes(dst, s.appendHead(nil)), s.appendLayout(nil))
	}
	for _, t := range p.tables {
		dst = t.appendGone(binary.AppendUvarint(wire.AppendBytes(dst, t.name), t.version))
		dst = binary.AppendUvarint(dst, uint64(len(t.written)))
		for _, r := range t.written {
			dst = wire.AppendBytes(wire.AppendBytes(dst, r.Key), r.Value)
			dst = binary.AppendUvarint(binary.AppendVarint(dst, r.ExpireMs), r.Version)
		}
	}
	return dst
}

func (d *tableDelta) appendGone(dst []byte) []byte {
	if len(d.removed) > 0 {
		dst = binary.AppendUvarint(append(dst, removedKeys), uint64(len(d.removed)))
		for _, key := range d.removed {
			dst = wire.AppendBytes(dst, key)
		}
		return dst
	}
	kind, previous := noneRemoved, uint64(0)
	if d.pruned {
		kind = keptVersions
	}
	dst = binary.AppendUvarint(append(dst, kind), uint64(len(d.kept)))
	for _, version := range d.kept {
		dst, previous = binary.AppendUvarint(dst, version-previous), version
	}
	return dst
}

func (d *tableDelta) readGone(r *wire.Reader) {
	kind, previous := r.Byte(), uint64(0)
	if d.pruned = kind == keptVersions; kind > removedKeys {
		r.Fail(fmt.Errorf("%d is not a way to list removed rows", kind))
	}
	for range r.Count(len(r.Rest)) {
		if kind == removedKeys {
			d.removed = append(d.removed, r.String(maxTableKey))
		} else {
			previous += r.Uvarint()
			d.kept = append(d.kept, previous)
		}
	}
}

func decodeMirrorPage(b []byte) (*mirrorPage, error) {
	d := wire.Reader{Rest: b}
	p := &mirrorPage{more: d.Bool(), index: d.Uvarint(), Leadership: Leadership{Term: d.Uvarint(), Leader: d.String(MaxStringBytes)}}
	for range d.Count(MaxMembers) {
		p.Servers = append(p.Servers, ServerInfo{ID: d.String(MaxStringBytes), Addr: d.String(MaxStringBytes), Voter: d.Bool()})
	}
	if d.Bool() {
		s, head, layout := New(), d.Bytes(len(b)), d.Bytes(len(b))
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
		t := tableDelta{name: d.String(maxTableName), version: d.Uvarint()}
		t.readGone(&d)
		for n := d.Count(len(b)); n > 0 && d.Err == nil; n-- {
			t.written = append(t.written, Row{
				Key: d.String(maxTableKey), Value: slices.Clone(d.Bytes(maxTableValue)), ExpireMs: d.Varint(), Version: d.Uvarint(),
			})
		}
		p.tables = append(p.tables, t)
	}
	return p, d.End()
}
