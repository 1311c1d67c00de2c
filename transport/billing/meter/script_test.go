package meter

// testdata/releases/record.sh also compiles this file in the release that it records.

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// scriptLog has values by table and key.
type scriptLog map[string]map[string][]byte

func (l scriptLog) Version(string) uint64 { return 1 }

func (l scriptLog) Rows(table string) ([]Stored, uint64) { return l.Scan(table, "", ""), 1 }

func (l scriptLog) Scan(table, prefix, after string) (rows []Stored) {
	for _, key := range slices.Sorted(maps.Keys(l[table])) {
		if strings.HasPrefix(key, prefix) && key > after {
			rows = append(rows, Stored{key, l[table][key]})
		}
	}
	return rows
}

func (l scriptLog) put(p Put) {
	if l[p.Table] == nil {
		l[p.Table] = map[string][]byte{}
	}
	l[p.Table][p.Key] = p.Value
}

var (
	scriptMidnight = time.Date(2026, 4, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	scriptSeries   = []string{"a/x", "a/y", "a/z", "t/acme", "t/zeta"}
)

// figures decodes all intervals, one per line.
func (l scriptLog) figures(t *testing.T, describe func(*Row) string) (lines []string) {
	archive := NewArchive(l)
	for _, series := range scriptSeries {
		for u := Minute; u <= Month; u++ {
			list, _, err := archive.Find(Query{Series: series, Unit: u, ToMs: 2 * scriptMidnight, Forwards: true, Limit: 100})
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range list {
				lines = append(lines, fmt.Sprint(series, " ", u.ID(e.StartMs), " ", describe(&e.Row)))
			}
		}
	}
	return lines
}

func billedFigures(r *Row) string {
	return fmt.Sprint(r.Ms, r.Channels, r.Connections, r.Counters[:10])
}

// digest covers every field that the release has, apart from counters that the script does not use.
func (l scriptLog) digest(t *testing.T) string {
	lines := l.figures(t, func(r *Row) string {
		_, rest, _ := strings.Cut(fmt.Sprint(*r), "]")
		return fmt.Sprint(r.Samples, billedFigures(r), rest)
	})
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(strings.Join(lines, "\n"))))
}

// script plays random reports, moves, failed commits and failovers around the end of a month.
type script struct {
	t        *testing.T
	random   *rand.Rand
	log      scriptLog
	meter    *Meter
	term     uint64
	accounts map[string]string
	counters [2][3]Counters // by boot and app
}

func playScript(t *testing.T, seed uint64) scriptLog {
	s := &script{t: t, random: rand.New(rand.NewPCG(seed, 0)), log: scriptLog{}, accounts: map[string]string{"x": "acme", "y": "acme", "z": "zeta"}}
	s.lead()
	board, boots := NewBoard(), []string{"b0", "b1"}
	const seconds = 140
	for second := range int64(seconds + 1) {
		nowMs := scriptMidnight + (second-seconds/2)*1000
		for i, boot := range boots {
			board.Take(boot, s.report(i, uint64(second+1)))
		}
		board.Live(boots, nowMs)
		s.meter.Sample(nowMs, board)
		switch event := s.random.IntN(25); {
		case second == seconds || event > 3:
			s.commit(s.meter.Due(nowMs, second == seconds))
		case event == 0:
			s.accounts["x"], s.accounts["z"] = s.accounts["z"], s.accounts["x"]
		case event == 1:
			s.fail(s.meter.Due(nowMs, false))
		case event == 2:
			s.fail(s.meter.Due(nowMs, true))
			s.lead()
		default:
			s.commit(s.meter.Due(nowMs, false))
			s.lead()
		}
	}
	compactScript(t, s.log)
	return s.log
}

func (s *script) lead() {
	s.term++
	var err error
	s.meter, err = Resume(s.term, s.log.Scan(TableState, "", ""), DefaultRetention, func(app string) string { return s.accounts[app] })
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *script) report(boot int, n uint64) *Report {
	r, p := &Report{N: n}, Partition{Part: uint32(boot), Epoch: 1, Open: map[string]int64{}}
	for i, app := range []string{"x", "y", "z"} {
		open, counters := 2+s.random.Int64N(50), &s.counters[boot][i]
		counters[s.random.IntN(10)] += s.random.Uint64N(100)
		r.Apps = append(r.Apps, App{ID: app, Connections: s.random.Int64N(20), Counters: *counters})
		p.Open[app] = open
		p.AddApp(app, open, 1, 1)
		p.AddPrefix(fmt.Sprint("room", boot), open, 1)
	}
	r.Partitions = []Partition{p}
	return r
}

func (s *script) commit(b *Batch) {
	for _, p := range b.Puts {
		s.log.put(p)
	}
	for _, key := range b.Deletes {
		delete(s.log[TableState], key)
	}
	s.meter.Wrote(b)
}

// fail commits the closed intervals and some chunks, without an acknowledgment.
func (s *script) fail(b *Batch) {
	firstLost := fmt.Sprintf("%02x", s.random.IntN(17))
	for _, p := range b.Puts {
		if p.Table != TableState || p.Key < firstLost {
			s.log.put(p)
		}
	}
}

// recording is what a release made of the scripts.
type recording struct {
	Log     scriptLog // after the first script
	Figures []string  // as the release read them from Log
	// Digests has those of further scripts, by feature level.
	Digests map[int][]string `json:",omitempty"`
}

func recordScripts(t *testing.T, level int) []byte {
	r := recording{Log: playScript(t, 0), Digests: map[int][]string{}}
	r.Figures = r.Log.figures(t, billedFigures)
	for seed := range uint64(32) {
		r.Digests[level] = append(r.Digests[level], playScript(t, seed).digest(t))
	}
	text, _ := json.MarshalIndent(r, "", " ") // plain data
	return append(text, '\n')
}
