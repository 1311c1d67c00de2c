package meter

import (
	"encoding/binary"
	"unique"
)

const (
	// gapMax is how long after a sample nobody knows any more what was open, in ms. Longer silences, as when the whole
	// cluster was down, count for nothing.
	gapMax = 10_000
	// bootsKept is for how long it is remembered what of a boot has been counted, after it was heard of last, in ms.
	bootsKept = 600_000
)

// series is what is kept of one app or one account.
type series struct {
	// The fields up to regional are the Meter's and are not stored.
	name  string
	chunk *chunk   // nil once the series is dropped
	apps  *appLink // during a sample: the app, or the first app of the account
	round uint64   // of the last sample
	fresh bool     // created for the sample in progress

	log   seriesLog
	dueMs int64 // when an active interval of a dormant series ends; 0 if it has none

	regional int64 // during a sample: the connections of a regional series

	boots []sum         // of what each boot counted for the app, or for all apps of the account, what is in rows
	atMs  int64         // of the last sample
	last  Now           // then
	now   [numUnits]Row // of the running interval of each unit, without that of the finer units

	// These are in the seriesAttachment, which states from before feature level 6 lack.
	quarter   Row    // the closed minutes of the running quarter hour
	account   string // the series whose baselines include this app's, or ownAccount
	movedFrom string // the previous account of a move in which this series takes part, until that move is committed
	shared    bool   // the app has shares
	dormant   bool
}

type sum struct {
	id      string // of the boot
	seenMs  int64
	counted Counters
}

// newSeries begins one. It had nothing open before, which is known for the running minute.
func newSeries(nowMs int64) *series {
	s := &series{atMs: nowMs}
	if since := nowMs - Minute.Start(nowMs); since > 0 {
		s.now[Minute].sample(Now{}, since, nowMs)
	}
	return s
}

// closed is an interval that is over.
type closed struct {
	unit    Unit
	start   int64
	row     Row
	quarter bool // it is a quarter of an hour
}

// Quarter hours make a month available in time zones such as India's after its minutes have expired. They are stored as hours of a separate
// series, whose name has quarterPrefix.
const (
	quarterMs     = 15 * minuteMs
	quarterPrefix = "q/"
)

func quarterStart(ms int64) int64 { return ms - ms%quarterMs }

// pass moves on to a moment and gives what was completed on the way, finest first.
func (s *series) pass(nowMs int64, done []closed) []closed {
	start := Minute.Start(s.atMs)
	end := Minute.End(start)
	if nowMs < end {
		return done
	}
	if nowMs-s.atMs <= gapMax && s.now[Minute].Samples > 0 {
		s.now[Minute].sample(s.last, end-s.atMs, s.atMs)
	}
	done = s.closeIntervals(nowMs, done)
	if nowMs-s.atMs <= gapMax {
		s.atMs = end
	} else {
		s.atMs = nowMs
	}
	return done
}

// closeIntervals appends the running intervals that end by nowMs, and merges each into the next coarser one.
func (s *series) closeIntervals(nowMs int64, done []closed) []closed {
	for u := Minute; u < numUnits; u++ {
		start := u.Start(s.atMs)
		if nowMs < u.End(start) {
			break
		}
		row := s.now[u]
		s.now[u] = Row{}
		if row.Samples == 0 {
			continue
		}
		done = append(done, closed{unit: u, start: start, row: row})
		if u < Month {
			s.now[u+1].Merge(&row)
		}
		if u == Minute && row.Active() {
			s.quarter.Merge(&row)
		}
	}
	if start := quarterStart(s.atMs); nowMs >= start+quarterMs && s.quarter.Samples > 0 {
		done = append(done, closed{unit: Hour, start: start, row: s.quarter, quarter: true})
		s.quarter = Row{}
	}
	return done
}

// sample adds what is seen now. extreme says that it is the most or the least of its minute so far.
func (s *series) sample(nowMs int64, v Now) (extreme bool) {
	r := &s.now[Minute]
	extreme = r.Samples == 0 || r.Channels.beyond(v.Channels) || r.Connections.beyond(v.Connections)
	ms := nowMs - s.atMs
	if ms > gapMax {
		ms = 0
	}
	r.sample(v, ms, nowMs)
	s.atMs, s.last = nowMs, v
	return extreme
}

// boot is what of a boot is in the rows. One that is new here was seen at seenMs.
func (s *series) boot(id string, seenMs int64) *sum {
	for i := range s.boots {
		if s.boots[i].id == id {
			return &s.boots[i]
		}
	}
	s.boots = append(s.boots, sum{id: id, seenMs: seenMs})
	return &s.boots[len(s.boots)-1]
}

// count adds what a boot counted since it was looked at last, and returns that increase.
func (s *series) count(nowMs int64, id string, c *Counters) (increase Counters, grew bool) {
	b := s.boot(id, nowMs)
	b.seenMs = nowMs
	for i, v := range c {
		if v > b.counted[i] { // a counter that went back did not grow
			increase[i], b.counted[i], grew = v-b.counted[i], v, true
			s.now[Minute].Counters[i] += increase[i]
		}
	}
	return increase, grew
}

// add counts an increase of an app.
func (s *series) add(increase *Counters) {
	s.now[Minute].Counters.Add(increase)
	s.touch(false, peaksRow)
}

// running is the interval of a unit that is not over.
func (s *series) running(u Unit) Row {
	var r Row
	for ; u >= Minute; u-- {
		r.Merge(&s.now[u])
	}
	return r
}

// entry returns the running interval of a unit. It is empty if s is nil.
func (s *series) entry(name string, u Unit) Entry {
	if s == nil {
		return Entry{}
	}
	return Entry{Series: name, Unit: u, StartMs: u.Start(s.atMs), AsOfMs: s.atMs, Row: s.running(u)}
}

// idle says that nothing would be lost if the series were forgotten.
func (s *series) idle() bool {
	if s.last != (Now{}) || len(s.boots) > 0 {
		return false
	}
	r := s.running(Month)
	return !r.Active()
}

// rows returns all running intervals.
func (s *series) rows() [numUnits + 1]*Row {
	return [...]*Row{&s.now[Minute], &s.now[Hour], &s.now[Day], &s.now[Month], &s.quarter}
}

func (s *series) append(dst []byte) []byte {
	bare := *s
	for _, row := range bare.rows() {
		row.composition = ""
	}
	return bare.appendWith(dst, appendCompositions(make([]byte, 0, 256), s))
}

// appendWith encodes the series with the result of appendCompositions.
func (s *series) appendWith(dst, compositions []byte) []byte {
	for _, v := range [...]int64{s.atMs, s.last.Channels, s.last.Connections} {
		dst = binary.AppendUvarint(dst, uint64(v))
	}
	for u := range Month {
		dst = s.now[u].append(dst)
	}
	dst = s.now[Month].appendWith(dst, append(s.appendAttached(make([]byte, 0, 512)), compositions...))
	dst = binary.AppendUvarint(dst, uint64(len(s.boots)))
	for i := range s.boots {
		b := &s.boots[i]
		dst = binary.AppendUvarint(appendString(dst, b.id), uint64(b.seenMs))
		dst = b.counted.append(dst, 0)
	}
	return dst
}

func (r *reader) series() *series {
	s := new(series)
	s.atMs, s.last = r.int(), Now{r.int(), r.int()}
	for u := range s.now {
		s.now[u] = r.row()
	}
	if attached := r.attachment(seriesAttachment); len(attached) > 0 && s.readAttached(attached) != nil {
		r.Fail(errBad)
	}
	for range r.count(3) {
		s.boots = append(s.boots, sum{id: unique.Make(r.Text()).Value(), seenMs: r.int(), counted: r.counters()})
	}
	return s
}

// The flags in a seriesAttachment.
const (
	flagShared = 1 << iota
	flagDormant
	flagQuarter
)

// appendAttached encodes the fields of the seriesAttachment.
func (s *series) appendAttached(dst []byte) []byte {
	var flags byte
	if s.shared {
		flags |= flagShared
	}
	if s.dormant {
		flags |= flagDormant
	}
	if s.quarter.Samples > 0 {
		flags |= flagQuarter
	}
	dst = appendString(appendString(append(dst, flags), s.account), s.movedFrom)
	if flags&flagQuarter != 0 {
		dst = s.quarter.append(dst)
	}
	return dst
}

// readAttached is the inverse of appendAttached, and reads the compositions that may follow. It ignores what a later version may append.
func (s *series) readAttached(b []byte) error {
	r := newReader(b)
	flags := r.Uvarint()
	s.shared, s.dormant, s.account, s.movedFrom = flags&flagShared != 0, flags&flagDormant != 0, r.Text(), r.Text()
	if flags&flagQuarter != 0 {
		s.quarter = r.row()
	}
	if len(r.Rest) > 0 {
		readCompositions(&r, s)
	}
	return r.err()
}
