package meter

import (
	"testing"
	"time"
)

// Each second, one channel closes at an owner that has just hung, and another opens at a healthy one.
func TestASilentOwnerRaisesNoPeak(t *testing.T) {
	for name, takenOver := range map[string]bool{"its partition is taken over": true, "it stays silent": false} {
		t.Run(name, func(t *testing.T) {
			m, board := newTableLog().resume(t, 1), NewBoard()
			board.Layout(0, 2)
			partition := func(part uint32, epoch uint64, open int64) Partition {
				p := Partition{Part: part, Epoch: epoch, Open: map[string]int64{}}
				p.AddApp("app", open, 0, 1)
				p.AddPrefix("chat", open, 0)
				return p
			}
			at, reports, members := march.Add(time.Hour-3*time.Second), uint64(0), []string{"healthy", "hung"}
			expectPeak := func(want int64, healthy ...Partition) {
				t.Helper()
				at, reports = at.Add(time.Second), reports+1
				board.Take("healthy", &Report{N: reports, Partitions: healthy})
				board.Live(members, at.UnixMilli())
				m.Sample(at.UnixMilli(), board)
				for _, series := range []string{AppSeries("app"), AccountSeries("acme")} {
					row := m.Running(series, Hour).Row
					c, _ := row.Composition()
					if row.Channels.Peak != want || len(c.Parts) != 1 || c.Parts[0].Channels != want {
						t.Fatalf("second %d: %s has a peak of %d with the parts %v, want %d", reports, series, row.Channels.Peak, c.Parts, want)
					}
				}
			}
			board.Take("hung", &Report{N: 1, Partitions: []Partition{partition(1, 1, 10)}})
			for second := range int64(6) { // a new hour begins meanwhile
				expectPeak(20, partition(0, 1, 10+second))
			}
			members = members[:1]
			expectPeak(20, partition(0, 1, 16))
			if takenOver {
				expectPeak(21, partition(0, 1, 17), partition(1, 2, 4))
				return
			}
			expectPeak(20, partition(0, 1, 17))
			expectPeak(20, partition(0, 1, 18))
			expectPeak(29, partition(0, 1, 19))
		})
	}
}

// Channels close in one partition while as many open in another, so 20 are open at any time.
func TestAMoveRaisesNoPeak(t *testing.T) {
	partition := func(part uint32, epoch uint64, open int64) Partition {
		return Partition{Part: part, Epoch: epoch, Open: map[string]int64{"app": open}}
	}
	// Each second has the reports of the nodes a and b.
	for name, seconds := range map[string][][2]Report{
		"a partition moves": {
			{{Partitions: []Partition{partition(0, 1, 13)}}, {}},
			{{Partitions: []Partition{partition(0, 1, 16)}}, {}},
			{{Partitions: []Partition{partition(0, 1, 19), partition(1, 2, 1)}}, {}},
		},
		"the layout changes between two reports": {
			{{Partitions: []Partition{partition(0, 1, 13)}}, {Layout: 2}},
			{{Layout: 2}, {Layout: 2}},
			{{Layout: 2, Partitions: []Partition{partition(0, 2, 5)}}, {Layout: 2, Partitions: []Partition{partition(1, 2, 15)}}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, board := newTableLog().resume(t, 1), NewBoard()
			at, reports := march, uint64(0)
			expectPeak := func(want int64, a, b Report) {
				t.Helper()
				at, reports = at.Add(time.Second), reports+1
				a.N, b.N = reports, reports
				board.Take("a", &a)
				board.Take("b", &b)
				board.Layout(b.Layout, 2)
				board.Live([]string{"a", "b"}, at.UnixMilli())
				m.Sample(at.UnixMilli(), board)
				if got := m.Running(AppSeries("app"), Hour).Row.Channels.Peak; got != want {
					t.Fatalf("violation of G8: second %d has a peak of %d, and %d channels were open", reports, got, want)
				}
			}
			expectPeak(20, Report{Partitions: []Partition{partition(0, 1, 10)}}, Report{Partitions: []Partition{partition(1, 1, 10)}})
			for _, second := range seconds {
				expectPeak(20, second[0], second[1])
			}
			last := seconds[len(seconds)-1]
			last[0].Partitions[0].Open = map[string]int64{"app": last[0].Partitions[0].Open["app"] + 1}
			expectPeak(21, last[0], last[1])
		})
	}
}
