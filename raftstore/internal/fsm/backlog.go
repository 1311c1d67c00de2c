package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"innkeeper/cluster/wire"
)

// backlogs hold, for each app, the events that have left the shared log although one of the app's cursors has not passed them.
//
// They become active with the first cmdSpill, which splits EventLog.fold by app. Until then, the state is that of levels 1 to 4.
type backlogs struct {
	active bool
	base   uint64              // the floor of apps that have no entry in floors
	floors map[string]uint64   // by app, the last seq that it has lost
	byApp  map[string]*backlog // only those with events

	// These are derived.
	cursors       map[string][]string // by app, the names of its cursors
	events, bytes int                 // of all waiting events
}

// backlog belongs to one app, or to the cursors that read AllApps.
type backlog struct {
	folded  fold // what remains of the events up to the app's floor
	waiting fold // all events between the floor and the shared log
}

// appOfCursor returns the app whose events a cursor reads. Cursors are named APP/RULE.
func appOfCursor(name string) string {
	if app, _, found := strings.Cut(name, "/"); found {
		return app
	}
	return AllApps
}

func (b *backlogs) activate(base uint64, c cursors) {
	*b = backlogs{active: true, base: base, floors: map[string]uint64{}, byApp: map[string]*backlog{}, cursors: map[string][]string{}}
	for _, name := range c.names() {
		b.addCursor(name)
	}
}

func (b *backlogs) addCursor(name string) {
	if app := appOfCursor(name); b.active && !slices.Contains(b.cursors[app], name) {
		b.cursors[app] = append(b.cursors[app], name)
	}
}

func (b *backlogs) removeCursor(name string) {
	app := appOfCursor(name)
	if rest := slices.DeleteFunc(b.cursors[app], func(other string) bool { return other == name }); len(rest) > 0 {
		b.cursors[app] = rest
	} else {
		delete(b.cursors, app)
	}
}

func (b *backlogs) floor(app string) uint64 { return max(b.base, b.floors[app]) }

func (b *backlogs) raiseFloor(app string, seq uint64) {
	if seq > b.floor(app) {
		b.floors[app] = seq
	}
}

func (b *backlogs) get(app string) backlog {
	if old := b.byApp[app]; old != nil {
		return *old
	}
	return backlog{}
}

// set replaces an app's backlog. Readers keep the previous one.
func (b *backlogs) set(app string, next backlog) {
	old := b.get(app)
	b.events += next.waiting.count - old.waiting.count
	b.bytes += next.waiting.size - old.waiting.size
	if next.folded.count+next.waiting.count == 0 {
		delete(b.byApp, app)
	} else {
		b.byApp[app] = &next
	}
}

// slowestOf returns the lowest cursor of an app, or math.MaxUint64 if it has none.
func (l *EventLog) slowestOf(app string) uint64 {
	slowest := uint64(math.MaxUint64)
	for _, name := range l.backlogs.cursors[app] {
		slowest = min(slowest, l.cursors[name])
	}
	return slowest
}

// spill removes the events up to seq from the shared log, and moves those that a cursor needs to the backlog of their app. Apps do not
// affect each other, so the order of the map does not matter.
func (l *EventLog) spill(seq uint64) {
	if l.sharesFold() {
		l.splitFold()
	}
	if seq = min(seq, l.shared.last); seq < l.shared.first {
		return
	}
	shared := l.shared.view()
	for app, index := range l.shared.index.apps {
		leaving := index.seqs[:len(index.seqs)-len(seqsAfter(index.seqs, seq))]
		if app != AllApps {
			l.retain(app, shared, leaving)
		}
		if len(leaving) == len(index.seqs) {
			delete(l.shared.index.apps, app)
		}
	}
	from := min(l.slowestOf(AllApps), seq)
	if from >= shared.first {
		l.backlogs.raiseFloor(AllApps, from)
	}
	var needed []uint64
	for next := max(from+1, shared.first); next <= seq; next++ {
		needed = append(needed, next)
	}
	l.retain(AllApps, shared, needed)
	l.shared.trim(seq)
}

// retain appends the events that an app's cursors need to its backlog. The app loses the others.
func (l *EventLog) retain(app string, shared eventView, leaving []uint64) {
	if len(leaving) == 0 {
		return
	}
	needed := seqsAfter(leaving, l.slowestOf(app))
	if passed := len(leaving) - len(needed); passed > 0 {
		l.backlogs.raiseFloor(app, leaving[passed-1])
	}
	if len(needed) == 0 {
		return
	}
	b := l.backlogs.get(app)
	w := b.waiting.extend()
	for _, seq := range needed {
		_, raw := shared.at(seq)
		w.add(seq, raw)
	}
	b.waiting = w.finish()
	l.backlogs.set(app, b)
}

// evict folds an app's waiting events up to seq, which raises its floor.
func (l *EventLog) evict(app string, seq uint64) {
	b := l.backlogs.get(app)
	rest, last := b.waiting.cut(seq)
	if last == 0 {
		return
	}
	folded := cancelPairs(l.readersBehind(l.backlogs.cursors[app], last), func(yield func(*rawEvent, []byte) bool) {
		b.folded.walk(0, yield)
		b.waiting.walk(0, func(e *rawEvent, raw []byte) bool { return e.seq <= last && yield(e, raw) })
	})
	l.backlogs.raiseFloor(app, last)
	l.backlogs.set(app, backlog{folded, rest})
}

// release frees the part of an app's backlog that all of its cursors have passed.
func (l *EventLog) release(app string) {
	if l.backlogs.byApp[app] == nil {
		return
	}
	b, slowest := l.backlogs.get(app), l.slowestOf(app)
	rest, last := b.waiting.cut(slowest)
	l.backlogs.raiseFloor(app, last)
	if b.folded = b.folded.dropChunks(slowest); slowest >= l.backlogs.floor(app) {
		b.folded = fold{}
	}
	l.backlogs.set(app, backlog{b.folded, rest})
}

// appSeq is an app and a seq. The body of cmdEvict and the payload of frameFloors are lists of them.
type appSeq struct {
	app string
	seq uint64
}

func appendAppSeqs(dst []byte, list []appSeq) []byte {
	for _, e := range list {
		dst = binary.AppendUvarint(wire.AppendBytes(dst, e.app), e.seq)
	}
	return dst
}

func decodeAppSeqs(b []byte) (list []appSeq, err error) {
	d := wire.Reader{Rest: b}
	for d.Err == nil && len(d.Rest) > 0 {
		list = append(list, appSeq{d.String(maxAppBytes), d.Uvarint()})
	}
	return list, d.Err
}

// appendSpill encodes the command that calls EventLog.spill.
func appendSpill(dst []byte, seq uint64) []byte { return binary.AppendUvarint(cmdSpill.head(dst), seq) }

// appendEvict encodes the command that calls EventLog.evict for each app.
func appendEvict(dst []byte, list []appSeq) []byte { return appendAppSeqs(cmdEvict.head(dst), list) }

// floorsPerFrame keeps a frame of floors below maxFrameBytes.
const floorsPerFrame = 4096

// freeze returns a copy for a snapshot.
func (b *backlogs) freeze() backlogs {
	return backlogs{active: b.active, base: b.base, floors: maps.Clone(b.floors), byApp: maps.Clone(b.byApp)}
}

func (b *backlogs) write(fw *frameWriter) {
	if !b.active {
		return
	}
	fw.frame(frameBacklogs, nil, binary.AppendUvarint(nil, b.base))
	var floors []appSeq
	for _, app := range slices.Sorted(maps.Keys(b.floors)) {
		floors = append(floors, appSeq{app, b.floors[app]})
	}
	for part := range slices.Chunk(floors, floorsPerFrame) {
		fw.frame(frameFloors, nil, appendAppSeqs(nil, part))
	}
	for _, app := range slices.Sorted(maps.Keys(b.byApp)) {
		name := wire.AppendBytes(nil, app)
		b.byApp[app].folded.write(fw, frameAppFold, name)
		b.byApp[app].waiting.write(fw, frameWaiting, name)
	}
}

// load reads a frame that write has written.
func (b *backlogs) load(kind byte, payload []byte, c cursors) error {
	if b.active == (kind == frameBacklogs) {
		return errors.New("the frames of the backlogs are out of order")
	}
	d := wire.Reader{Rest: payload}
	switch kind {
	case frameBacklogs:
		b.activate(d.Uvarint(), c)
		return d.End()
	case frameFloors:
		floors, err := decodeAppSeqs(payload)
		for _, f := range floors {
			b.raiseFloor(f.app, f.seq)
		}
		return err
	}
	app := d.String(maxAppBytes)
	if d.Err != nil {
		return d.Err
	}
	next := b.get(app)
	part := &next.waiting
	if kind == frameAppFold {
		part = &next.folded
	}
	if err := part.load(d.Rest); err != nil {
		return fmt.Errorf("backlog of app %q: %w", app, err)
	}
	b.set(app, next)
	return nil
}
