package meter

import (
	"bytes"
	"maps"
	"slices"
	"strings"
)

// SeriesOf returns the names of all series that were active in the months of a period, in order. They include deleted apps.
func (a *Archive) SeriesOf(p Period) ([]string, error) {
	p.FromMs = Month.Start(p.FromMs)
	names := map[string]bool{}
	add := func(r record) {
		if p.contains(r.start) && !bytes.HasPrefix(r.series, []byte(documentPrefix)) {
			names[string(r.series)] = true
		}
	}
	blocks, err := a.eachMonth(add)
	for _, b := range blocks {
		if err != nil || b.window >= p.ToMs || b.window+windowMs[Month] <= p.FromMs {
			continue
		}
		err = a.walkBlock(b, add)
	}
	return slices.Sorted(maps.Keys(names)), err
}

// eachMonth calls yield for the months that are in memory, running or past, and returns the blocks of the others.
func (a *Archive) eachMonth(yield func(record)) ([]block, error) {
	state, err := a.committedState()
	if err != nil {
		return nil, err
	}
	for _, row := range a.log.Scan(TableRows, rowGroup(Month, ""), "") {
		if group, start, term, ok := parseRowKey(row.Key); ok && term != fixtureTerm {
			yield(record{[]byte(strings.TrimPrefix(group, rowGroup(Month, ""))), past{start, term, row.Value}})
		}
	}
	packs, blocks := a.stored(Month)
	for _, pack := range packs {
		if err := eachPacked(pack, yield); err != nil {
			return nil, err
		}
	}
	for _, rows := range state.rows {
		running, err := rows.decode()
		if err != nil {
			return nil, err
		}
		for name, s := range running {
			if month := s.entry(name, Month); month.Row.Active() {
				yield(record{[]byte(name), past{start: month.StartMs}})
			}
		}
	}
	return blocks, nil
}
