package fsm

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"innkeeper/cluster/ring"
	"innkeeper/cluster/wire"
	"innkeeper/raftstore/workers"
)

// A snapshot is a magic string and frames: uvarint length, kind, payload, CRC-32C of kind and payload (4 bytes, little
// endian). Equal states have equal snapshots, regardless of their history.
//
//	head      index, placement, numbers of the last records, cursors, counters, first and last event
//	events    uvarint seq of the first, events in their encoded form; a frame ends where a chunk of the log ends
//	occupied  uvarint partition, entries in their encoded form and order
//	tables    the clock of the tables, see writeTables
//	table     rows of one table
//	fold      uvarint seq of the first event, number of events, events each with its distance in seq
//	backlogs  uvarint floor of the apps that have none of their own; present once backlogs are active; level 5
//	floors    app, uvarint seq, for each app with a floor of its own; level 5
//	app fold  app, then as fold: what remains of an app's events up to its floor; level 5
//	waiting   app, then as fold: an app's events between its floor and the shared log; level 5
//	rewound   name, uvarint seq, for each cursor that was moved back and has not reached its earlier position
//	former    cluster id, uvarint last seq, for each cluster whose log this was
//	timelines ID, uvarint last seq, for each timeline including the current one; level 7
//	open      uvarint partition, entries of open channels in their encoded form and order
//	layout    uvarint first epoch of the layout, then the last epoch of each partition of the one before; absent in the first
//	users     uvarint partition, entries of channel members in their encoded form and order; level 3
//	regions   uvarint partition, entries of active regions in their encoded form and order; level 3
//	workers   one part of a workers.Snapshot; level 4
//	end       uvarint number of occupied channels, open ones, channel members and active regions (trailing zeros after the first are absent)
const (
	snapshotMagic      = "innkeeper log 1\n"
	frameHead     byte = 1
	frameEvents   byte = 2
	frameOccupied byte = 3
	frameEnd      byte = 4
	frameTables   byte = 5
	frameTable    byte = 6
	frameFold     byte = 7
	frameRewound  byte = 8
	frameFormer   byte = 9
	frameOpen     byte = 10
	frameLayout   byte = 13
	frameUsers    byte = 14
	frameRegions  byte = 15
	frameWorkers  byte = 29

	frameBacklogs byte = 32
	frameFloors   byte = 33
	frameAppFold  byte = 34
	frameWaiting  byte = 35

	frameTimelines byte = 38

	maxFrameBytes    = 64 << 20
	frameBytesTarget = 32 << 10 // bytes
)

// Snapshot is an immutable view of a whole State. It can be written while the State changes.
type Snapshot struct {
	head     []byte
	events   eventView
	sets     [len(setFrames)][]PartitionView
	counts   [len(setFrames)]int
	tables   []TableView
	nowMs    int64 // the clock of the tables
	fold     fold
	backlogs backlogs
	workers  workers.Snapshot

	// These are payloads of frames. An empty one is omitted.
	rewound, former, timelines, layout []byte
}

// setFrames are the frames of the sets, in the order of Sets.all.
var setFrames = [...]byte{frameOccupied, frameOpen, frameUsers, frameRegions}

// RowValue returns the value that a row of a table is to have in a backup, or after it has been read from one.
type RowValue func(table string, row Row) ([]byte, error)

// Snapshot returns a view of the state. Its cost does not depend on the number of channels or rows.
func (s *State) Snapshot() *Snapshot {
	f := &Snapshot{
		head: s.appendHead(nil), events: s.events.shared.view(), fold: s.events.fold, backlogs: s.events.backlogs.freeze(),
		tables: s.tables.freeze(), nowMs: s.tables.nowMs, layout: s.appendLayout(nil), workers: s.workers.Snapshot(),
		timelines: s.appendTimelines(nil),
	}
	for _, name := range slices.Sorted(maps.Keys(s.events.rewound)) {
		f.rewound = binary.AppendUvarint(wire.AppendBytes(f.rewound, name), s.events.rewound[name])
	}
	for _, c := range s.former {
		f.former = binary.AppendUvarint(wire.AppendBytes(f.former, c.id), c.last)
	}
	for i, set := range s.sets.all() {
		f.sets[i], f.counts[i] = set.freeze(), set.count
	}
	return f
}

func (s *State) appendHead(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, s.index)
	dst = wire.AppendBytes(dst, s.clusterID)
	dst = binary.AppendUvarint(dst, s.version)
	dst = binary.AppendVarint(dst, s.coldMs)
	dst = binary.AppendUvarint(dst, uint64(len(s.members)))
	for i := range s.members {
		dst = appendMember(dst, &s.members[i])
	}
	dst = binary.AppendUvarint(dst, uint64(len(s.slots)))
	for i, slot := range s.slots {
		dst = wire.AppendBytes(dst, slot.Owner)
		dst = wire.AppendBytes(dst, slot.Follower)
		dst = binary.AppendUvarint(dst, slot.Epoch)
		dst = binary.AppendUvarint(dst, s.lastRecord[i])
	}
	dst = binary.AppendUvarint(dst, uint64(len(s.events.cursors)))
	for _, name := range s.events.cursors.names() {
		dst = wire.AppendBytes(dst, name)
		dst = binary.AppendUvarint(dst, s.events.cursors[name])
	}
	dst = binary.AppendUvarint(dst, s.misplaced)
	dst = binary.AppendUvarint(dst, s.repetitive)
	dst = binary.AppendUvarint(dst, s.events.shared.first)
	return binary.AppendUvarint(dst, s.events.shared.last)
}

func (s *State) readHead(b []byte) error {
	d := wire.Reader{Rest: b}
	s.index = d.Uvarint()
	s.clusterID = d.String(MaxStringBytes)
	s.version = d.Uvarint()
	s.coldMs = d.Varint()
	for range d.Count(MaxMembers) {
		s.members = append(s.members, readMember(&d))
	}
	for range d.Count(maxPartitions) {
		s.slots = append(s.slots, ring.Slot{
			Owner: d.String(MaxStringBytes), Follower: d.String(MaxStringBytes), Epoch: d.Uvarint(),
		})
		s.lastRecord = append(s.lastRecord, d.Uvarint())
	}
	for range d.Count(math.MaxInt32) {
		name := d.String(MaxStringBytes)
		s.events.cursors[name] = d.Uvarint()
	}
	s.misplaced = d.Uvarint()
	s.repetitive = d.Uvarint()
	s.events.shared.first = d.Uvarint()
	s.events.shared.last = d.Uvarint()
	s.sets.init(len(s.slots))
	if err := d.End(); err != nil {
		return err
	}
	if s.events.shared.first == 0 || s.events.shared.last+1 < s.events.shared.first {
		return fmt.Errorf("events %d to %d", s.events.shared.first, s.events.shared.last)
	}
	return nil
}

// Encode writes the snapshot. value, unless nil, replaces the values of rows.
func (s *Snapshot) Encode(w io.Writer, value RowValue) error {
	if _, err := io.WriteString(w, snapshotMagic); err != nil {
		return err
	}
	fw := frameWriter{w: w}
	fw.frame(frameHead, nil, s.head)
	s.writeEvents(&fw)
	s.fold.write(&fw, frameFold, nil)
	s.backlogs.write(&fw)
	if len(s.rewound) > 0 {
		fw.frame(frameRewound, nil, s.rewound)
	}
	if len(s.former) > 0 {
		fw.frame(frameFormer, nil, s.former)
	}
	if len(s.timelines) > 0 {
		fw.frame(frameTimelines, nil, s.timelines)
	}
	if len(s.layout) > 0 {
		fw.frame(frameLayout, nil, s.layout)
	}
	for i, set := range s.sets {
		for part, view := range set {
			writeSet(&fw, setFrames[i], uint64(part), view)
		}
	}
	for part := range s.workers.Parts() {
		fw.frame(frameWorkers, nil, part)
	}
	writeTables(&fw, s.nowMs, s.tables, value)
	counts := s.counts[:]
	for len(counts) > 1 && counts[len(counts)-1] == 0 {
		counts = counts[:len(counts)-1]
	}
	var end []byte
	for _, n := range counts {
		end = binary.AppendUvarint(end, uint64(n))
	}
	fw.frame(frameEnd, nil, end)
	return fw.err
}

func (s *Snapshot) writeEvents(fw *frameWriter) {
	v := s.events
	if v.first > v.last {
		return
	}
	for i, c := range v.chunks {
		data := v.tail // of the last chunk, which is being appended to
		if i < len(v.chunks)-1 {
			data = c.data
		}
		seq := (v.first/chunkEvents + uint64(i)) * chunkEvents
		if i == 0 {
			seq = v.first
		}
		if seq > v.last {
			return
		}
		fw.frame(frameEvents, binary.AppendUvarint(nil, seq), data[c.off[seq%chunkEvents]:])
	}
}

func writeSet(fw *frameWriter, kind byte, part uint64, f PartitionView) {
	head := binary.AppendUvarint(nil, part)
	var buf []byte
	for _, b := range f.list {
		for data := b.data; len(data) > 0; {
			size := entrySize(data)
			if len(buf)+size > frameBytesTarget && len(buf) > 0 {
				fw.frame(kind, head, buf)
				buf = buf[:0]
			}
			buf = append(buf, data[:size]...)
			data = data[size:]
		}
	}
	if len(buf) > 0 {
		fw.frame(kind, head, buf)
	}
}
