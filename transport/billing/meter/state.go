package meter

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// All series are kept in a number of rows of TableState, by the hash of their names. A row is what is replaced at once.
const (
	// chunksInitial is the number that each cluster begins with.
	chunksInitial = 16
	// chunksMax is room for some 100,000 series.
	chunksMax = 256
)

func hashed(name string, n int) int { return int(xxhash.Sum64String(name) % uint64(n)) }

// part is a row of TableState: the i-th of so many, as of a term.
type part struct {
	term  uint64
	of, i int
}

func (p part) key() string {
	key := fmt.Sprintf("%02x/%016x", p.i, p.term)
	if p.of != chunksInitial {
		key += fmt.Sprintf("/%x", p.of)
	}
	return key
}

func parsePart(key string) (part, error) {
	position, _, _ := strings.Cut(key, "+")
	index, rest, _ := strings.Cut(position, "/")
	termText, chunks, split := strings.Cut(rest, "/")
	if !split {
		chunks = "10" // chunksInitial
	}
	i, err := strconv.ParseUint(index, 16, 16)
	term, err2 := strconv.ParseUint(termText, 16, 64)
	of, err3 := strconv.ParseUint(chunks, 16, 16)
	if cmp.Or(err, err2, err3) != nil || i >= of || of > chunksMax {
		return part{}, fmt.Errorf("state %.40q: %w", key, errBad)
	}
	return part{term, int(of), int(i)}, nil
}

// states are the rows of TableState. Some may be of former terms, or of a smaller number of rows before: the newest row that a
// series belongs to has the last word on it, also by not having it.
type states struct {
	rows map[part]chunkRows
	eras []part // each term and number of rows, with i = 0; the newest first
}

// readStates leaves out terms after upTo.
func readStates(rows []Stored, upTo uint64) (*states, error) {
	s := &states{rows: make(map[part]chunkRows, len(rows))}
	for _, row := range rows {
		p, err := parsePart(row.Key)
		if err != nil {
			return nil, err
		}
		if p.term > upTo {
			continue // there is a next leader already
		}
		rows := s.rows[p]
		switch {
		case strings.HasSuffix(row.Key, deltaSuffix):
			rows.delta = row.Value
		case strings.HasSuffix(row.Key, peaksSuffix):
			rows.peaks = row.Value
		default:
			rows.checkpoint = row.Value
		}
		s.rows[p] = rows
		if era := (part{p.term, p.of, 0}); !slices.Contains(s.eras, era) {
			s.eras = append(s.eras, era)
		}
	}
	maps.DeleteFunc(s.rows, func(_ part, rows chunkRows) bool { return rows.checkpoint == nil }) // it is being deleted
	slices.SortFunc(s.eras, func(x, y part) int { return cmp.Or(cmp.Compare(y.term, x.term), cmp.Compare(y.of, x.of)) })
	return s, nil
}

// chunks is over how many rows the newest state is spread.
func (s *states) chunks() int {
	if len(s.eras) == 0 {
		return chunksInitial
	}
	return s.eras[0].of
}

// newest is the row that has the last word on a series.
func (s *states) newest(name string) (part, bool) {
	for _, era := range s.eras {
		p := part{era.term, era.of, hashed(placement(name), era.of)}
		if _, ok := s.rows[p]; ok {
			return p, true
		}
	}
	return part{}, false
}
