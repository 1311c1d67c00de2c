package fsm

import (
	"encoding/binary"
	"maps"

	"innkeeper/cluster/wire"
)

// Image is the mirrored part of the state: members, placement and tables. It is immutable.
type Image struct {
	index uint64 // Raft index at which the source had this state
	placement
	tables map[string]*table
	Leadership
}

// Leadership is what the source of a mirror knows about the Raft group.
type Leadership struct {
	Term    uint64
	Leader  string
	Servers []ServerInfo
}

// supersedes reports whether l names the leader of a later term, or corrects the leader of the same term. Term and leader are not
// read atomically, so a source can briefly pair a new term with the previous leader.
func (l Leadership) supersedes(term uint64, leader string) bool {
	return l.Leader != "" && (l.Term > term || l.Term == term && l.Leader != leader)
}

// MirrorRequest describes what a mirror has, so that the source can send the difference.
type MirrorRequest struct {
	Wait    bool // hold the request until there is a difference
	version uint64
	term    uint64
	leader  string
	tables  map[string]uint64 // versions
}

func (m *Image) request(wait bool) MirrorRequest {
	r := MirrorRequest{Wait: wait, version: m.version, term: m.Term, leader: m.Leader, tables: map[string]uint64{}}
	for name, tb := range m.tables {
		r.tables[name] = tb.version
	}
	return r
}

func (r MirrorRequest) append(dst []byte) []byte {
	dst = binary.AppendUvarint(wire.AppendBool(dst, r.Wait), r.version)
	dst = wire.AppendBytes(binary.AppendUvarint(dst, r.term), r.leader)
	for name, version := range r.tables {
		dst = binary.AppendUvarint(wire.AppendBytes(dst, name), version)
	}
	return dst
}

// DecodeMirrorRequest decodes the result of [Image.Request].
func DecodeMirrorRequest(b []byte) (MirrorRequest, error) {
	d := wire.Reader{Rest: b}
	r := MirrorRequest{Wait: d.Bool(), version: d.Uvarint(), term: d.Uvarint(), leader: d.String(MaxStringBytes), tables: map[string]uint64{}}
	for len(d.Rest) > 0 {
		name := d.String(maxTableName)
		r.tables[name] = d.Uvarint()
	}
	return r, d.End()
}

// with returns the image after a page that answers its request. The result is consistent only if the page is the last one.
func (m *Image) with(p *mirrorPage) *Image {
	next := &Image{index: p.index, placement: m.placement, tables: maps.Clone(m.tables), Leadership: p.Leadership}
	if p.placement != nil {
		next.placement = *p.placement
	}
	for i := range p.tables {
		next.tables[p.tables[i].name] = p.tables[i].apply(m.tables[p.tables[i].name])
	}
	return next
}

// NewImage returns the image of an empty state.
func NewImage() *Image { return &Image{tables: map[string]*table{}} }

// Request returns an encoded MirrorRequest for what the image lacks.
func (m *Image) Request(wait bool) []byte { return m.request(wait).append(nil) }

// Update returns the image after the answer to its request. If more is set, the result is incomplete, and must send another request.
func (m *Image) Update(answer []byte) (next *Image, more bool, err error) {
	if string(answer) == MirrorLost {
		return nil, false, ErrMirrorLost
	}
	page, err := decodeMirrorPage(answer)
	if err != nil {
		return nil, false, err
	}
	return m.with(page), page.more, nil
}

// ImageChanges lists the differences between two images.
type ImageChanges struct{ Index, Placement, Tables, Leader bool }

// Merge returns the newer state and the newer leader of m and fetched, and how the result differs from m.
func (m *Image) Merge(fetched *Image) (*Image, ImageChanges) {
	next := *m
	if fetched.index >= m.index {
		next = *fetched
		next.Term, next.Leader = m.Term, m.Leader
	}
	changes := ImageChanges{Index: next.index != m.index, Placement: next.version != m.version, Leader: fetched.supersedes(m.Term, m.Leader)}
	if changes.Leader {
		next.Term, next.Leader = fetched.Term, fetched.Leader
	}
	for name, tb := range next.tables {
		changes.Tables = changes.Tables || m.tables[name] == nil || m.tables[name].version != tb.version
	}
	return &next, changes
}

// State returns a state that shares the image's data. No command may be applied to it.
func (m *Image) State() *State {
	s := New()
	s.index, s.placement, s.tables.byName = m.index, m.placement, m.tables
	return s
}

// MirrorRevision returns a number that increases whenever the placement or a mirrored table changes.
func (s *State) MirrorRevision(mirrored func(table string) bool) uint64 {
	revision := s.version
	for name, tb := range s.tables.byName {
		if mirrored(name) {
			revision += tb.version
		}
	}
	return revision
}

// MirrorAnswer is an immutable view of what a state has beyond a request.
type MirrorAnswer struct {
	// Diverged means that either the mirror is from a lost history, or the state is behind. The answer must not be sent.
	Diverged bool

	request MirrorRequest
	head    mirrorPage // without tables
	changed []changedTable
}

// changedTable has the changes after the request's version if they are known and can be sent. Otherwise they are found by reading all rows.
type changedTable struct {
	TableView
	changes TableChanges
}

// AnswerMirror returns what the state has beyond a request.
func (s *State) AnswerMirror(r MirrorRequest, l Leadership, mirrored func(table string) bool) MirrorAnswer {
	a := MirrorAnswer{Diverged: !s.continues(r), request: r, head: mirrorPage{index: s.index, Leadership: l}}
	if s.version > r.version {
		a.head.placement = new(s.placement)
	}
	for name, tb := range s.tables.byName {
		after := r.tables[name]
		if tb.version <= after || !mirrored(name) {
			continue
		}
		t := changedTable{TableView: s.tables.View(name)}
		if after > 0 && !tb.mirrored {
			t.changes = s.tables.ChangesAfter(name, after)
		}
		a.changed = append(a.changed, t)
	}
	return a
}

// Empty reports whether the mirror is up to date.
func (a MirrorAnswer) Empty() bool {
	return a.head.placement == nil && len(a.changed) == 0 && !a.head.supersedes(a.request.term, a.request.leader)
}

// Encode returns as much of the answer as fits into one page.
func (a MirrorAnswer) Encode() []byte { return a.encode(mirrorPageBytes) }

func (a MirrorAnswer) encode(room int) []byte {
	page := a.head
	for i := 0; i < len(a.changed) && !page.more; i++ {
		t := &a.changed[i]
		if size := t.changes.bytes(); t.changes.Known && size < room {
			page.tables = append(page.tables, tableDelta{name: t.name, version: t.version, written: t.changes.Written, removed: t.changes.Removed})
			room -= size
		} else {
			room = page.addTable(&t.TableView, a.request.tables[t.name], room)
		}
	}
	return page.append(nil)
}
