package meter

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// selection is what a scan reads: the intervals of one unit of some series.
type selection struct {
	names     []string // distinct; either all or none have quarterPrefix
	unit      Unit
	starts    Period
	backwards bool
	fixtures  bool
	// partial reads only the frames of the one selected series. Bills instead verify each file against the partition log.
	partial bool

	// undoing, if not nil, selects the records as they were before that correction.
	undoing *Correction
	// witness, if not nil, is called for the records of all series in the packs and blocks that are read.
	witness func(record)
	// passed, if not nil, is called for each block before it is read or skipped.
	passed func()
}

// candidate is one version of an interval.
type candidate struct {
	past
	position int     // in selection.names
	running  *series // has the interval in place of past.value
}

// sources are the places that can hold selected intervals. Each list is ordered by time.
type sources struct {
	rows   []candidate // from TableState and TableRows
	packs  []past
	blocks []block
}

// scanWindow has the sources of one window.
type scanWindow struct {
	start int64
	sources
}

// scan reads a selection window by window. It walks each pack and block once, however many series are selected.
type scan struct {
	selection
	sources
	archive   *Archive
	watermark Watermark
	quarters  bool
	positions map[string]int
	buckets   map[uint64][]uint64 // by the number of hash buckets: those of the names, sorted
}

// scan reads the tables in the order in which an interval moves through them, so that it misses none that moves meanwhile.
func (a *Archive) scan(sel selection) (*scan, error) {
	s := &scan{selection: sel, archive: a, watermark: a.Watermark(), positions: make(map[string]int, len(sel.names)), buckets: map[uint64][]uint64{}}
	for i, name := range sel.names {
		s.positions[name], s.quarters = i, strings.HasPrefix(name, quarterPrefix)
	}
	if err := s.addRunning(); err != nil {
		return nil, err
	}
	s.addRows()
	slices.SortFunc(s.rows, func(x, y candidate) int { return cmp.Compare(x.start, y.start) })
	packs, blocks := a.stored(s.unit)
	s.packs = startingIn(packs, s.starts)
	s.blocks = startingIn(blocks, Period{s.starts.FromMs - windowMs[s.unit] + 1, s.starts.ToMs})
	return s, nil
}

func (s *scan) addRunning() error {
	if s.quarters || s.watermark.Exact(s.starts) && s.starts.ToMs <= s.unit.Start(s.watermark.FinalMs) && s.undoing == nil {
		return nil // all selected intervals are closed
	}
	state, err := s.archive.committedState()
	if err != nil {
		return err
	}
	for i, name := range s.names {
		running, err := state.series(name)
		if err != nil {
			return err
		}
		if running != nil && s.starts.contains(s.unit.Start(running.atMs)) {
			s.rows = append(s.rows, candidate{past{start: s.unit.Start(running.atMs)}, i, running})
		}
	}
	return nil
}

func (s *scan) addRows() {
	for i, name := range s.names {
		own := rowGroup(s.unit, name)
		for _, row := range s.archive.log.Scan(TableRows, own+"/", rowKey(s.unit, name, max(s.starts.FromMs-1, 0), 0)) {
			group, start, term, ok := parseRowKey(row.Key)
			if p := (past{start, term, row.Value}); ok && group == own && s.selects(p) {
				s.rows = append(s.rows, candidate{past: p, position: i})
			}
		}
	}
}

// selects reports whether a stored interval of a selected series counts.
func (s *scan) selects(p past) bool {
	switch {
	case !s.starts.contains(p.start):
		return false
	case p.term == fixtureTerm:
		return s.fixtures
	case len(s.watermark.Corrections) == 0:
		return true
	}
	hiddenBy := s.watermark.hiddenBy(interval{s.names[0], packed{s.unit, p.start}}, p.term)
	if s.undoing != nil {
		return p.term <= s.undoing.Term && (hiddenBy == nil || hiddenBy.Term >= s.undoing.Term)
	}
	return hiddenBy == nil
}

// windows yields the windows that have sources, in the order of the selection.
func (s *scan) windows(yield func(scanWindow) bool) {
	length := windowMs[s.unit]
	for rest := (Period{0, maxMs}); ; {
		var buffer [6]int64
		edges := appendEdges(appendEdges(appendEdges(buffer[:0], s.rows, rest), s.packs, rest), s.blocks, rest)
		if len(edges) == 0 {
			return
		}
		start := slices.Min(edges) / length * length
		if s.backwards {
			start = slices.Max(edges) / length * length
			rest.ToMs = start
		} else {
			rest.FromMs = start + length
		}
		p := Period{start, start + length}
		if !yield(scanWindow{start, sources{startingIn(s.rows, p), startingIn(s.packs, p), startingIn(s.blocks, p)}}) {
			return
		}
	}
}

// each reads all windows.
func (s *scan) each(ctx context.Context, yield func(position int, e *Entry)) error {
	for w := range s.windows {
		if err := s.read(ctx, w, yield); err != nil {
			return err
		}
	}
	return nil
}

// read calls yield for the active intervals in a window. Each series is in the order of the selection. An entry is valid during the call.
func (s *scan) read(ctx context.Context, w scanWindow, yield func(position int, e *Entry)) error {
	if len(w.rows)+len(w.packs)+len(w.blocks) == 0 || ctx.Err() != nil {
		return ctx.Err()
	}
	found, err := s.collect(ctx, w)
	if err != nil {
		return err
	}
	var e Entry
	for position, versions := range found {
		slices.SortFunc(versions, s.compare)
		for _, c := range slices.CompactFunc(versions, func(x, y candidate) bool { return x.start == y.start }) {
			active, err := s.decode(c, &e)
			if err != nil {
				return err
			}
			if active {
				yield(position, &e)
			}
		}
	}
	return ctx.Err()
}

// compare puts the version of an interval first that counts: that of the highest term. The running interval has term 0.
func (s *scan) compare(x, y candidate) int {
	byTime := cmp.Compare(x.start, y.start)
	if s.backwards {
		byTime = -byTime
	}
	return cmp.Or(byTime, cmp.Compare(y.term, x.term))
}

// collect returns the candidates in a window by the position of their series.
func (s *scan) collect(ctx context.Context, w scanWindow) ([][]candidate, error) {
	found := make([][]candidate, len(s.names))
	for _, c := range w.rows {
		found[c.position] = append(found[c.position], c)
	}
	add := func(r record) {
		if !s.selects(r.past) {
			return
		}
		if s.witness != nil {
			s.witness(r)
		}
		if i, ok := s.positions[string(r.series)]; ok {
			found[i] = append(found[i], candidate{past: past{r.start, r.term, slices.Clone(r.value)}, position: i})
		}
	}
	for _, pack := range w.packs {
		if !s.needsBucket(packBucket(pack.value)) {
			continue
		}
		if err := eachPacked(pack, add); err != nil {
			return nil, err
		}
	}
	otherKind := uint64(onlyQuarters)
	if s.quarters {
		otherKind = noQuarters
	}
	for _, b := range w.blocks {
		if s.passed != nil {
			s.passed()
		}
		if b.serial&otherKind != 0 || !s.needsBucket(uint64(b.buckets), uint64(b.bucket)) {
			continue
		}
		if err := cmp.Or(s.walk(b, add), ctx.Err()); err != nil {
			return nil, err
		}
	}
	return found, nil
}

func (s *scan) walk(b block, yield func(record)) error {
	if s.partial {
		return s.archive.walkSeries(b, s.names[0], yield)
	}
	return s.archive.walkBlock(b, yield)
}

func (s *scan) needsBucket(buckets, bucket uint64) bool {
	needed, known := s.buckets[buckets]
	if !known && buckets > 0 {
		for _, name := range s.names {
			needed = append(needed, xxhash.Sum64String(name)%buckets)
		}
		slices.Sort(needed)
		s.buckets[buckets] = needed
	}
	_, found := slices.BinarySearch(needed, bucket)
	return found
}

// decode fills an entry. An empty row, which supersedes an orphan, is not active.
func (s *scan) decode(c candidate, e *Entry) (active bool, err error) {
	name := s.names[c.position]
	if c.running == nil {
		r := newReader(c.value)
		*e = Entry{Series: name, Unit: s.unit, StartMs: c.start, Row: r.row()}
		return e.Row.Samples > 0 || e.Row.Active(), r.end()
	}
	*e = c.running.entry(name, s.unit)
	if finalMs := s.watermark.FinalMs; c.running.dormant && finalMs > e.AsOfMs {
		e.Row.sample(Now{}, finalMs-e.AsOfMs, finalMs)
		e.AsOfMs = finalMs
	}
	return e.Row.Active(), nil
}

// dated is an element of sources.
type dated interface{ startMs() int64 }

func (p past) startMs() int64  { return p.start }
func (b block) startMs() int64 { return b.window }

// startingIn returns the part of an ordered list that starts within a period.
func startingIn[T dated](list []T, p Period) []T {
	from := func(ms int64) int { return sort.Search(len(list), func(i int) bool { return list[i].startMs() >= ms }) }
	list = list[from(p.FromMs):]
	return list[:from(p.ToMs)]
}

// appendEdges appends the first and the last start of an ordered list within a period, if there are any.
func appendEdges[T dated](dst []int64, list []T, p Period) []int64 {
	list = startingIn(list, p)
	if len(list) == 0 {
		return dst
	}
	return append(dst, list[0].startMs(), list[len(list)-1].startMs())
}
