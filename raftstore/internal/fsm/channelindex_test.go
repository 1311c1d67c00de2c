package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"innkeeper/channel/event"
)

func anyKind(event.Kind) bool { return true }

// scanChannel is the control for Latest. It reads all events of the app, and also returns their number.
func scanChannel(e AppEvents, channel string, limit int, wanted func(event.Kind) bool) (events []Event, decoded int) {
	e.view.walk(0, func(raw *rawEvent) bool {
		decoded++
		if wanted(raw.kind) && text(raw.channel()) == channel {
			events = append(events, raw.event(e.ids))
		}
		return true
	})
	return events[max(len(events)-limit, 0):], decoded
}

// logVisit appends an event and the one that ends it.
func logVisit(s *State, app, channel string, begin event.Kind) {
	t := rawTransition{kind: begin, app: []byte(app), name: []byte(channel), timeMs: 1_700_000_000_000}
	if begin.HasUser() {
		t.name = memberKey(channel, "ann")
	}
	s.events.shared.append(&t, 0, 0)
	t.kind++
	s.events.shared.append(&t, s.events.shared.last, t.timeMs)
}

// crowdedLog returns a log of n events, of which four belong to the channel "quiet".
func crowdedLog(n int) *State {
	s := New()
	s.init(clusterInit{"cluster", 1})
	s.events.cursors.ensure("app/rule", 1)
	for i := range n / 2 {
		name := fmt.Sprint("room:some-channel:", i)
		if i%(n/4) == 0 {
			name = "quiet"
		}
		logVisit(s, "app", name, event.Occupied)
	}
	return s
}

func throughSnapshot(t *testing.T, s *State) *State {
	loaded, err := Load(bytes.NewReader(snapshotBytes(t, s)))
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

// collidingChannels returns two names that the index cannot distinguish.
func collidingChannels() []string {
	seen := map[uint32]string{}
	for i := 0; ; i++ {
		name := fmt.Sprint("twin", i)
		tag := channelTag("app", name)
		if seen[tag] != "" {
			return []string{seen[tag], name}
		}
		seen[tag] = name
	}
}

func TestLatestAgreesWithAScan(t *testing.T) {
	s, random := crowdedLog(4), rand.New(rand.NewPCG(1, 2))
	apps, names := []string{"app", "other"}, collidingChannels()
	isVacated := func(k event.Kind) bool { return k == event.Vacated }
	l := &s.events
	for step, change := range []func(){
		func() {},
		func() { l.eraseEvents(eraseCommand{"other", l.shared.last - 100}) },
		func() { l.foldUpTo(5001) },
		func() { l.spill(l.shared.last - 1500) },
		func() { l.evict("app", 9000) },
		func() { l.spill(l.shared.last) },
		func() { l.eraseEvents(eraseCommand{"app", 12_000}) },
	} {
		for range 1700 {
			name := fmt.Sprint("room", random.IntN(500))
			if random.IntN(10) == 0 {
				name = names[random.IntN(2)]
			}
			logVisit(s, apps[random.IntN(2)], name, []event.Kind{event.Occupied, event.MemberAdded}[random.IntN(2)])
		}
		before := s.AppEvents("app")
		change()
		for i, view := range []AppEvents{before, s.AppEvents("app"), s.AppEvents("other"), throughSnapshot(t, s).AppEvents("app")} {
			for _, name := range []string{names[0], "room7", "quiet", "absent"} {
				for limit, wanted := range map[int]func(event.Kind) bool{3: isVacated, 10_000: anyKind} {
					want, _ := scanChannel(view, name, limit, wanted)
					if got := view.Latest(name, limit, wanted); !slices.Equal(got, want) {
						t.Fatalf("step %d, view %d: %d events of %s differ from the %d of a scan", step, i, len(got), name, len(want))
					}
				}
			}
		}
	}
}

// A view is read without the lock, while its last chunk is sealed, erased and trimmed.
func TestViewsAtTheBoundsOfAChunk(t *testing.T) {
	for _, trimmed := range []uint64{chunkEvents - 2, chunkEvents - 1, chunkEvents, 2*chunkEvents - 2} {
		s := crowdedLog(2*chunkEvents - 2)
		var readers sync.WaitGroup
		for step, change := range []func(){
			func() { s.events.shared.trim(trimmed) },
			func() { logVisit(s, "app", "quiet", event.Occupied) },
			func() { s.events.eraseEvents(eraseCommand{"app", s.events.shared.last}) },
			func() { logVisit(s, "app", "quiet", event.Occupied) },
		} {
			change()
			view := s.AppEvents("app")
			want, _ := scanChannel(view, "quiet", 50, anyKind)
			_, _, all := view.Read(0, 3*chunkEvents)
			readers.Go(func() {
				if got := view.Latest("quiet", 50, anyKind); !slices.Equal(got, want) {
					t.Errorf("trimmed to %d, step %d: the channel has %v, want %v", trimmed, step, got, want)
				}
				if got := view.Newest(3); !slices.Equal(got, all[max(len(all)-3, 0):]) {
					t.Errorf("trimmed to %d, step %d: the newest of %d events are %v", trimmed, step, len(all), got)
				}
			})
		}
		readers.Wait()
	}
}

func TestLatestSkipsOtherChannels(t *testing.T) {
	s := crowdedLog(100_000)
	for _, place := range []string{"shared log", "backlog"} {
		for _, view := range []AppEvents{s.AppEvents("app"), throughSnapshot(t, s).AppEvents("app")} {
			search := channelSearch{app: "app", channel: "quiet", limit: 50, wanted: anyKind}
			search.run(&view.view)
			_, control := scanChannel(view, "quiet", 50, anyKind)
			t.Logf("%s: decoded %d events, and a scan %d", place, search.decoded, control)
			if len(search.found) != 4 || search.decoded > control/10 {
				t.Errorf("%s: found %d events among %d, want 4 among few", place, len(search.found), search.decoded)
			}
		}
		s.events.spill(s.events.shared.last)
	}
}

func BenchmarkLatest(b *testing.B) {
	for _, n := range []int{10_000, 1_000_000} {
		s := crowdedLog(n)
		for _, place := range []string{"shared", "backlog"} {
			view := s.AppEvents("app")
			b.Run(fmt.Sprint(n, "/", place, "/index"), func(b *testing.B) {
				for b.Loop() {
					view.Latest("quiet", 50, anyKind)
				}
			})
			b.Run(fmt.Sprint(n, "/", place, "/scan"), func(b *testing.B) {
				for b.Loop() {
					scanChannel(view, "quiet", 50, anyKind)
				}
			})
			s.events.spill(s.events.shared.last)
		}
	}
}
