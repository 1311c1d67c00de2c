package meter

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The tables of the log that this package fills.
const (
	TableState = "meter" // what the next leader goes on with
	TableRows  = "stats" // what was measured, a series and interval each
	TablePacks = "usage" // what was measured, an interval of many series each
	// TableBlocks holds compressed ranges of past intervals, or references to files that contain them.
	TableBlocks = "usage-blocks"
)

const (
	// rowMax is the longest value that a row of the log can have.
	rowMax = 256 << 10
	// writeEvery is the longest that what was measured waits for its commit, in ms. What is urgent does not wait.
	writeEvery = 5_000
	// stateRate bounds the bytes per ms that urgent writes of the state put into the log. A state that fits the rows of the first
	// release, 4 MB, is written each second if need be.
	stateRate = 5 << 10
	// urgentBytes is the largest state that is written early for a new peak. It is that of about 6,000 busy apps.
	urgentBytes = 1000 * stateRate
)

// Put is a row to be written to a table of the log.
type Put struct {
	Table, Key string
	Value      []byte
	ExpireMs   int64 // 0: never
}

// Stored is a row of a table of the log.
type Stored struct {
	Key   string
	Value []byte
}

// Retention is for how long rows are kept after their interval began. Month must be the longest.
type Retention [numUnits]time.Duration

// DefaultRetention keeps minutes for a week, and months for ten years.
var DefaultRetention = Retention{7 * 24 * time.Hour, 90 * 24 * time.Hour, 800 * 24 * time.Hour, 3660 * 24 * time.Hour}

// AppSeries is the name of an app's series.
func AppSeries(app string) string { return "a/" + app }

// AccountSeries is the name of an account's series: that of all its apps together.
func AccountSeries(account string) string { return "t/" + account }

// Meter is what the leader measures with, for one term of leading.
//
// A leader writes under its term. Whoever comes next reads the newest term's state, and what a former leader writes later
// is never looked at: of two rows for one interval that of the later term counts. So it does not matter which of its writes
// a leader saw through, and each counter's increase is in the rows exactly once.
type Meter struct {
	// Incarnations and Recorded may be set before the first sample. If Recorded returns false, the app has its current account.
	Incarnations Incarnations
	Recorded     func(app string) (Assignment, bool)
	// Totals makes the next sample include ClusterSeries.
	Totals bool

	term      uint64
	retention Retention
	account   func(app string) string
	sampler   sampler
	chunks    []chunk  // by the hash of a series' name
	pending   []Put    // rows of what is over; written before a state without them is
	minutes   []Entry  // those of apps that are in pending
	old       []string // keys of rows of TableState that others replace, until all of these were written
	packer    packer
	changes   bool // see WriteChanges
	quarters  bool // see WriteQuarters

	awake   []*series                      // those that are not dormant
	due     map[int64]map[*series]struct{} // dormant series by series.dueMs
	moving  []*series                      // those with series.movedFrom
	debts   map[baselineKey]*debt
	orphans map[interval]struct{}
	regions map[string]struct{}
	finalMs int64 // see SetWatermark

	bootSeenMs           map[string]int64 // when each boot that has a baseline was last alive
	forgotMs, sweptMonth int64
}

type chunk struct {
	series  map[string]*series
	changed bool  // since it was written
	urgent  bool  // a new peak or low is in it, or an app has changed hands
	foreign bool  // older rows still have the last word on its series
	bytes   int   // length of its checkpoint
	wroteMs int64 // when its checkpoint or delta was written
	log     chunkLog
	tick    uint64 // counts changes

	requiredTick, committedTick uint64 // see require
}

// Resume goes on with what former leaders left in TableState. account says whose an app is; it may say something else each
// time.
func Resume(term uint64, rows []Stored, retention Retention, account func(app string) string) (*Meter, error) {
	state, err := readStates(rows, term)
	if err != nil {
		return nil, err
	}
	m := &Meter{term: term, retention: retention, account: account, chunks: newChunks(state.chunks(), len(rows) > 0)}
	m.sampler.apps, m.due = map[string]*appLink{}, map[int64]map[*series]struct{}{}
	m.regions, m.bootSeenMs = map[string]struct{}{}, map[string]int64{}
	for _, row := range rows {
		if p, _ := parsePart(row.Key); p.term < term || p.term == term && p.of != len(m.chunks) {
			m.old = append(m.old, row.Key)
		}
	}
	for p, rows := range state.rows {
		list, err := rows.decode()
		if err != nil {
			return nil, fmt.Errorf("state %s: %w", p.key(), err)
		}
		for name, s := range list {
			if newest, _ := state.newest(name); newest == p {
				m.adopt(name, s)
				for _, b := range s.boots {
					m.bootSeenMs[b.id] = max(m.bootSeenMs[b.id], b.seenMs)
				}
			}
		}
	}
	return m, nil
}

// newChunks makes n that are empty. foreign has all of them written, also those that stay empty.
func newChunks(n int, foreign bool) []chunk {
	list := make([]chunk, n)
	for i := range list {
		list[i] = chunk{series: map[string]*series{}, changed: foreign, foreign: foreign}
	}
	return list
}

func (m *Meter) chunk(name string) *chunk { return &m.chunks[hashed(placement(name), len(m.chunks))] }

// allSeries yields every series. Its cost depends on all customers, so it must not be used in every sample.
func (m *Meter) allSeries(yield func(*series) bool) {
	for i := range m.chunks {
		for _, s := range m.chunks[i].series {
			if !yield(s) {
				return
			}
		}
	}
}

// keep adds a series to its chunk.
func (m *Meter) keep(name string, s *series) {
	s.name, s.chunk = name, m.chunk(name)
	s.chunk.series[name] = s
	if region, _, ok := SplitRegionSeries(name); ok {
		m.regions[region] = struct{}{}
	}
	if log := &s.chunk.log; len(log.order) > 0 {
		log.order = append(log.order, s)
	}
}

// Running returns the current interval of a series, including what is not committed yet.
func (m *Meter) Running(name string, u Unit) Entry { return m.chunk(name).series[name].entry(name, u) }

// Split spreads the state over four times as many rows, which nodes of the first release cannot read. It reports whether it did.
func (m *Meter) Split() bool {
	if len(m.chunks) >= chunksMax {
		return false
	}
	for i := range m.chunks {
		key := part{m.term, len(m.chunks), i}.key()
		if m.old = append(m.old, key); m.chunks[i].log.extended {
			m.old = append(m.old, key+deltaSuffix, key+peaksSuffix)
		}
	}
	before := m.chunks
	m.chunks = newChunks(4*len(before), true)
	for i := range before {
		for name, s := range before[i].series {
			m.keep(name, s)
		}
	}
	return true
}

// rowKey sorts by unit, series and time; of two terms the later comes last.
func rowKey(u Unit, name string, start int64, term uint64) string {
	return fmt.Sprintf("%c/%s/%013d/%016x", unitLetters[u], name, start, term)
}

// rowKeyTail is the length of what stands behind a series in a key.
const rowKeyTail = 1 + 13 + 1 + 16

func parseRowKey(key string) (group string, start int64, term uint64, ok bool) {
	if len(key) <= rowKeyTail+2 {
		return "", 0, 0, false
	}
	group, tail := key[:len(key)-rowKeyTail], key[len(key)-rowKeyTail:]
	start, err := strconv.ParseInt(tail[1:14], 10, 64)
	if err == nil {
		term, err = strconv.ParseUint(tail[15:], 16, 64)
	}
	return group, start, term, err == nil
}

// TermOf is the term of the leader that wrote a row of one of this package's tables, 0 if no leader did. A new log that is given
// these rows has to continue with later terms: otherwise they have the last word on what its leaders measure.
func TermOf(table, key string) (term uint64) {
	switch table {
	case TableState:
		p, _ := parsePart(key)
		term = p.term
	case TableRows:
		_, _, term, _ = parseRowKey(key)
	case TablePacks:
		_, p, _ := parsePackKey(key)
		term = p.term
	case TableBlocks:
		b, _ := parseBlockKey(key)
		term = b.term
	}
	if term == fixtureTerm {
		return 0
	}
	return term
}

func rowGroup(u Unit, name string) string { return string(unitLetters[u]) + "/" + name }

// ended keeps what a series did in an interval that is over until it is written.
func (m *Meter) ended(name string, d *closed) {
	if d.unit == Minute && strings.HasPrefix(name, AppSeries("")) {
		m.minutes = append(m.minutes, Entry{Series: name, Unit: Minute, StartMs: d.start, Row: d.row})
	}
	if !d.quarter {
		m.queue(interval{name, packed{d.unit, d.start}}, &d.row)
	} else if m.quarters {
		m.queue(interval{quarterPrefix + name, packed{d.unit, d.start}}, &d.row)
	}
}

// WriteQuarters sets whether the meter stores quarter hours.
func (m *Meter) WriteQuarters(on bool) { m.quarters = on }

// queue adds the row of an interval to the next batch.
func (m *Meter) queue(i interval, row *Row) {
	delete(m.orphans, i)
	if m.packer.take(i, row) {
		return
	}
	m.pending = append(m.pending, Put{
		Table: TableRows, Key: rowKey(i.unit, i.series, i.start, m.term), Value: row.append(nil), ExpireMs: m.expiry(i.unit, i.start),
	})
}

func (m *Meter) expiry(u Unit, start int64) int64 { return start + m.retention[u].Milliseconds() }

// Batch is what is to be written. The rows of what is over come first, in any order, then those of the state, in any order, and
// then deletes.
type Batch struct {
	Puts    []Put
	Rows    int      // how many of Puts are of what is over
	Deletes []string // of TableState
	Minutes []Entry  // the apps' minutes that are among Puts
	Crowded bool     // the state needs more rows soon: see Split
	Left    int      // series whose state is not written, since it is too long for a row
	Large   bool     // the state is large enough to call for WriteChanges
	chunks  map[int]written
	nowMs   int64
}

// written is what a batch has of a chunk.
type written struct {
	tick uint64
	kind rowKind
}

// App is whose series the entry is of, "" for an account's.
func (e *Entry) App() string {
	app, _ := AppOfSeries(e.Series)
	return app
}

// Due is what is to be written now: what is over, and states that have waited long enough or hold what is urgent. all writes
// what has changed at once.
func (m *Meter) Due(nowMs int64, all bool) *Batch {
	b := &Batch{Puts: slices.Clone(m.pending), Rows: len(m.pending), Minutes: slices.Clone(m.minutes), chunks: map[int]written{}, nowMs: nowMs}
	bytes := 0
	for i := range m.chunks {
		bytes += m.chunks[i].bytes
	}
	b.Large = bytes > largeState && !m.changes
	for i := range m.chunks {
		c := &m.chunks[i]
		waited, kind := nowMs-c.wroteMs, deltaRow
		switch {
		case !c.changed:
			continue
		case all || waited < 0 || waited >= writeEvery:
		case c.urgent && (m.changes || bytes <= urgentBytes && waited >= int64(bytes/stateRate)):
			kind = peaksRow
		default:
			continue
		}
		value, kind := c.encode(kind, m.changes)
		if len(value) > rowMax && len(m.chunks) >= chunksMax {
			c.dropCompositions()
			value, kind = c.encode(checkpointRow, m.changes)
		}
		b.Crowded = b.Crowded || c.bytes > rowMax*3/4
		if len(value) > rowMax {
			b.Left += len(c.series)
			continue
		}
		b.chunks[i] = written{c.tick, kind}
		b.Puts = append(b.Puts, Put{Table: TableState, Key: part{m.term, len(m.chunks), i}.key() + kind.suffix(), Value: value})
	}
	if len(m.old) > 0 && !m.foreign() {
		b.Deletes = m.old
	}
	return b
}

// dropCompositions shrinks a chunk that cannot be split any further. The figures matter more than their explanations.
func (c *chunk) dropCompositions() {
	for _, s := range c.series {
		for u := range s.now {
			s.now[u].composition = ""
		}
		s.quarter.composition = ""
	}
}

// foreign says whether older rows have the last word on some series.
func (m *Meter) foreign() bool {
	for i := range m.chunks {
		if m.chunks[i].foreign {
			return true
		}
	}
	return false
}

// Wrote notes that a batch was written, as a whole.
func (m *Meter) Wrote(b *Batch) {
	m.pending, m.minutes = slices.Delete(m.pending, 0, b.Rows), slices.Delete(m.minutes, 0, len(b.Minutes))
	for i, w := range b.chunks {
		c := &m.chunks[i]
		if w.kind != peaksRow {
			c.wroteMs, c.foreign, c.log.unsure, c.committedTick = b.nowMs, false, false, w.tick
		}
		if c.tick == w.tick { // else there may be more in what was sampled meanwhile
			c.changed, c.urgent = w.kind == peaksRow, false
		}
	}
	if b.Deletes != nil {
		m.old = nil
	}
}

const chunkVersion = 1
