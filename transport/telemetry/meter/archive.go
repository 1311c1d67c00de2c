package meter

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// Log is what an Archive reads: a node's copy of the log. Values are shared and never written to.
type Log interface {
	Rows(table string) (rows []Stored, version uint64) // in the order of their keys
	Version(table string) uint64
	// Scan returns the rows whose keys have a prefix and are greater than after, in order.
	Scan(table, prefix, after string) []Stored
}

// Archive answers what was measured. It reads the log again only when it has changed. It is safe for concurrent use.
type Archive struct {
	log Log
	// ReadFile returns the content of a block's file. It may be nil if no block is ever moved to a file.
	ReadFile func(BlockFile) ([]byte, error)
	// Incarnations makes Find read the current incarnation of an app or account.
	Incarnations Incarnations

	mu        sync.Mutex
	versions  map[string]uint64 // by table: what the rest is made of
	watermark Watermark
	packs     [numUnits][]past
	blocks    [numUnits][]block // by window
	state     *states
	running   map[part]*chunkReader // rows of the state that were asked for
}

// past is an interval that is over: of one series, or a pack.
type past struct {
	start int64
	term  uint64 // of the leader that wrote it
	value []byte
}

// Forget drops the archive's copies of the log. Without it, rows that were compacted would stay in memory until the next query.
func (a *Archive) Forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.versions)
	a.packs, a.blocks, a.state, a.running = [numUnits][]past{}, [numUnits][]block{}, nil, nil
}

// NewArchive makes one.
func NewArchive(log Log) *Archive { return &Archive{log: log, versions: map[string]uint64{}} }

// Watermark returns the committed watermark. Queries that follow see everything that it declares final.
func (a *Archive) Watermark() Watermark {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refreshWatermark()
	return a.watermark
}

func (a *Archive) refreshWatermark() {
	if rows, changed := a.changed(TableWatermark); changed && len(rows) > 0 {
		a.watermark = DecodeWatermark(rows[0].Value)
	}
}

// Entry is what was measured in one interval.
type Entry struct {
	Series  string
	Unit    Unit
	StartMs int64
	AsOfMs  int64 // when it was measured last, while the interval is not over; else 0
	Row     Row
}

// Query is a question: the intervals of a series that begin from FromMs to ToMs.
type Query struct {
	Series       string
	Unit         Unit
	FromMs, ToMs int64
	Forwards     bool
	Limit        int

	measuredOnly bool // ignore fixtures
}

// candidate is an interval that may have something of a series.
type candidate struct {
	past
	pack bool   // value is a pack
	now  *Entry // the interval is not over
}

// block is a row of TableBlocks.
type block struct {
	blockKey
	row Stored
}

// blockCache holds the uncompressed records of blocks, by key, for a series of queries.
type blockCache map[string][]byte

// blockCacheMax bounds the number of blocks in a cache.
const blockCacheMax = 256

// Find gives the intervals in which something was open or done. more says that there are others behind them.
func (a *Archive) Find(q Query) (list []Entry, more bool, err error) {
	q.Series = a.Incarnations.Current(q.Series)
	return a.find(q, nil)
}

func (a *Archive) find(q Query, cache blockCache) (list []Entry, more bool, err error) {
	candidates, blocks, err := a.candidates(q)
	if err != nil {
		return nil, false, err
	}
	if candidates, err = a.addBlocks(q, candidates, blocks, cache); err != nil {
		return nil, false, err
	}
	// Of one interval the latest term comes first, and the running one last: the log may already have all of it.
	slices.SortStableFunc(candidates, func(x, y candidate) int {
		byTime := cmp.Compare(x.start, y.start)
		if !q.Forwards {
			byTime = -byTime
		}
		return cmp.Or(byTime, cmp.Compare(y.term, x.term))
	})
	decided := int64(math.MinInt64)
	for _, c := range candidates {
		if c.start == decided {
			continue // of two terms the later counts
		}
		e := Entry{Series: q.Series, Unit: q.Unit, StartMs: c.start}
		if c.now != nil {
			e = *c.now
		} else {
			value := c.value
			if c.pack {
				if value, err = unpack(value, q.Series); err == nil && value == nil {
					continue
				}
			}
			if err != nil {
				return nil, false, err
			}
			r := newReader(value)
			e.Row = r.row()
			if err := r.end(); err != nil {
				return nil, false, err
			}
		}
		if decided = c.start; e.Row.Samples == 0 && !e.Row.Active() {
			continue // it supersedes an orphan
		}
		if len(list) == q.Limit {
			return list, true, nil
		}
		list = append(list, e)
	}
	return list, false, nil
}

// addBlocks reads blocks in the order of the query, and stops after the window that exceeds its limit.
func (a *Archive) addBlocks(q Query, list []candidate, blocks []block, cache blockCache) ([]candidate, error) {
	if !q.Forwards {
		slices.Reverse(blocks)
	}
	found := map[int64]bool{}
	for i, b := range blocks {
		if len(found) > q.Limit && b.window != blocks[i-1].window {
			break
		}
		records, err := a.readBlock(b.row, cache)
		if err != nil {
			return nil, err
		}
		if err := eachRecord(records, b.window, func(r record) {
			if string(r.series) == q.Series && r.start >= q.FromMs && r.start <= q.ToMs {
				r.value, found[r.start] = slices.Clone(r.value), true
				list = append(list, candidate{past: r.past})
			}
		}); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// readBlock returns the uncompressed records of a block.
func (a *Archive) readBlock(row Stored, cache blockCache) ([]byte, error) {
	if records, ok := cache[row.Key]; ok {
		return records, nil
	}
	value, err := a.BlockContent(row)
	if err != nil {
		return nil, err
	}
	records, err := decompressBlock(value)
	if err == nil && cache != nil {
		if len(cache) >= blockCacheMax {
			clear(cache)
		}
		cache[row.Key] = records
	}
	return records, err
}

// BlockContent returns the value that a row of TableBlocks had before it was moved to a file.
func (a *Archive) BlockContent(row Stored) ([]byte, error) {
	if len(row.Value) > 0 && row.Value[0] == inlineBlock {
		return row.Value, nil
	}
	file, _, err := FileOf(row)
	if err != nil {
		return nil, err
	}
	if a.ReadFile == nil {
		return nil, errors.New("past usage is kept in files, and this node has no data directory; ask another node")
	}
	return a.ReadFile(file)
}

// candidates returns the intervals in memory and the blocks that may answer a query.
func (a *Archive) candidates(q Query) (list []candidate, blocks []block, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	// The states first: a row that is older than the state is missing at no time.
	if err := a.refreshState(); err != nil {
		return nil, nil, err
	}
	list = a.scanRows(q)
	a.refreshIndexes()
	all, hash := a.blocks[q.Unit], xxhash.Sum64String(q.Series)
	first, _ := slices.BinarySearchFunc(all, q.FromMs-windowMs[q.Unit]+1, func(b block, ms int64) int { return cmp.Compare(b.window, ms) })
	for i := first; i < len(all) && all[i].window <= q.ToMs; i++ {
		if hash%uint64(all[i].buckets) == uint64(all[i].bucket) {
			blocks = append(blocks, all[i])
		}
	}
	within := func(all []past) []past {
		from := func(ms int64) int {
			i, _ := slices.BinarySearchFunc(all, ms, func(p past, ms int64) int { return cmp.Compare(p.start, ms) })
			return i
		}
		first := from(q.FromMs)
		return all[first:max(first, from(q.ToMs+1))]
	}
	for _, p := range within(a.packs[q.Unit]) {
		if packHas(p.value, q.Series) {
			list = append(list, candidate{past: p, pack: true})
		}
	}
	if strings.HasPrefix(q.Series, quarterPrefix) {
		return list, blocks, nil
	}
	s, err := a.series(q.Series)
	if s != nil {
		e := new(s.entry(q.Series, q.Unit))
		if a.refreshWatermark(); s.dormant && a.watermark.FinalMs > e.AsOfMs {
			e.Row.sample(Now{}, a.watermark.FinalMs-e.AsOfMs, a.watermark.FinalMs)
			e.AsOfMs = a.watermark.FinalMs
		}
		if e.StartMs >= q.FromMs && e.StartMs <= q.ToMs && e.Row.Active() {
			list = append(list, candidate{past: past{start: e.StartMs}, now: e})
		}
	}
	return list, blocks, err
}

// scanRows returns the candidates in TableRows.
func (a *Archive) scanRows(q Query) (list []candidate) {
	own := rowGroup(q.Unit, q.Series)
	for _, row := range a.log.Scan(TableRows, own+"/", rowKey(q.Unit, q.Series, max(q.FromMs-1, 0), 0)) {
		group, start, term, ok := parseRowKey(row.Key)
		if ok && group == own && start >= q.FromMs && start <= q.ToMs && !(q.measuredOnly && term == fixtureTerm) {
			list = append(list, candidate{past: past{start, term, row.Value}})
		}
	}
	return list
}

// Running returns the current interval of a series as it was last committed. It is empty if the series has none, or cannot be read.
func (a *Archive) Running(name string, u Unit) Entry {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refreshState() != nil {
		return Entry{}
	}
	s, _ := a.series(name)
	return s.entry(name, u)
}

// series is the state of a series, nil if it has none.
func (a *Archive) series(name string) (*series, error) {
	p, ok := a.state.newest(name)
	if !ok {
		return nil, nil
	}
	if a.running[p] == nil {
		a.running[p] = &chunkReader{rows: a.state.rows[p], found: map[string]*series{}}
	}
	return a.running[p].series(name)
}

// refreshState reads TableState if it has changed.
func (a *Archive) refreshState() error {
	if rows, changed := a.changed(TableState); changed {
		state, err := readStates(rows, math.MaxUint64)
		if err != nil {
			delete(a.versions, TableState)
			return err
		}
		a.state, a.running = state, map[part]*chunkReader{}
	}
	return nil
}

// refreshIndexes reads the packs and blocks if they have changed. Call it after reading TableRows.
func (a *Archive) refreshIndexes() {
	if rows, changed := a.changed(TablePacks); changed {
		a.packs = [numUnits][]past{}
		for _, row := range rows {
			if u, p, ok := parsePackKey(row.Key); ok {
				p.value = row.Value
				a.packs[u] = append(a.packs[u], p)
			}
		}
	}
	// The blocks last: they are committed before the rows that they replace are deleted.
	if rows, changed := a.changed(TableBlocks); changed {
		a.blocks = [numUnits][]block{}
		for _, row := range rows {
			if key, ok := parseBlockKey(row.Key); ok {
				a.blocks[key.unit] = append(a.blocks[key.unit], block{key, row})
			}
		}
	}
}

// changed gives the rows of a table if they are others than the last time.
func (a *Archive) changed(table string) (rows []Stored, changed bool) {
	was, known := a.versions[table]
	if known && a.log.Version(table) == was {
		return nil, false
	}
	rows, a.versions[table] = a.log.Rows(table)
	return rows, true
}
