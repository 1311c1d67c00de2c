package fsm

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"

	"innkeeper/cluster/ring"
)

// pageFor is what a source with these tables answers, after a trip over the wire.
func pageFor(t *testing.T, source *Tables, have *Image, room int) *mirrorPage {
	t.Helper()
	request, err := DecodeMirrorRequest(have.request(false).append(nil))
	if err != nil {
		t.Fatal(err)
	}
	state := New()
	state.tables = *source
	page, err := decodeMirrorPage(state.AnswerMirror(request, Leadership{}, func(string) bool { return true }).encode(room))
	if err != nil {
		t.Fatal(err)
	}
	return page
}

// Rows are written, deleted and expire, also between the pages of one update.
func TestMirrorEqualsItsSource(t *testing.T) {
	for seed := range uint64(20) {
		rng, source, now := rand.New(rand.NewPCG(seed, 0)), newTables(), int64(1)
		mutate := func(n int) {
			for range n {
				now++
				c := &TableChange{Put: Put{Table: fmt.Sprint("t", rng.IntN(3)), Key: fmt.Sprint(rng.IntN(30)), Value: fmt.Append(nil, now)}, NowMs: now}
				if c.Remove = rng.IntN(4) == 0; rng.IntN(4) == 0 {
					c.ExpireMs = now + 1 + rng.Int64N(50)
				}
				source.change(c)
			}
		}
		copied := NewImage()
		for range 40 {
			mutate(rng.IntN(1 + rng.IntN(60)))
			for more := true; more; {
				page := pageFor(t, &source, copied, 40+rng.IntN(2)*200)
				if copied, more = copied.with(page), page.more; more {
					mutate(rng.IntN(3))
				}
			}
			for _, want := range source.freeze() {
				if want.version == 0 {
					continue
				}
				if got := copied.tables[want.name].freeze(want.name); got.version != want.version || !reflect.DeepEqual(got.Rows(), want.Rows()) {
					t.Fatalf("seed %d: the mirror has %v, want %v", seed, got.Rows(), want.Rows())
				}
			}
		}
	}
}

func TestMirrorReceivesOnlyWhatHasChanged(t *testing.T) {
	source := newTables()
	for i := range 1000 {
		source.change(&TableChange{Put: Put{Table: "t", Key: fmt.Sprint(i), Value: []byte("v")}, NowMs: 1})
	}
	copied := NewImage().with(pageFor(t, &source, NewImage(), mirrorPageBytes))
	source.change(&TableChange{Put: Put{Table: "t", Key: "1"}, Remove: true, NowMs: 1})
	source.change(&TableChange{Put: Put{Table: "t", Key: "2", Value: []byte("w")}, NowMs: 1})
	got := pageFor(t, &source, copied, mirrorPageBytes).tables[0]
	if got.pruned || len(got.written) != 1 || !reflect.DeepEqual(got.removed, []string{"1"}) {
		t.Errorf("the mirror receives %+v", got)
	}
}

// A gateway node polls for changes while it confirms its leases, and each of these updates begins with the same image.
func TestUpdatesOfOneImageMayOverlap(t *testing.T) {
	source := newTables()
	put := func(value string) {
		source.change(&TableChange{Put: Put{Table: "t", Key: "k", Value: []byte(value)}, NowMs: 1})
	}
	valueIn := func(m *Image) string { return string(m.tables["t"].freeze("t").Rows()[0].Value) }
	put("old")
	shared := NewImage().with(pageFor(t, &source, NewImage(), mirrorPageBytes))
	var updates sync.WaitGroup
	for _, value := range []string{"a", "b", "c"} {
		put(value)
		page := pageFor(t, &source, shared, mirrorPageBytes)
		updates.Go(func() {
			if got, kept := valueIn(shared.with(page)), valueIn(shared); got != value || kept != "old" {
				t.Errorf("the new image has %q and the shared one %q, want %q and the old value", got, kept, value)
			}
		})
	}
	updates.Wait()
}

func samplePage() *mirrorPage {
	return &mirrorPage{
		index: 9, Leadership: Leadership{Term: 2, Leader: "a", Servers: []ServerInfo{{"a", "a:1", true}}},
		placement: &placement{
			clusterID: "c", version: 4, members: []Member{{Node: "a", Boot: "b", State: Alive}}, slots: []ring.Slot{{Owner: "a", Epoch: 3}},
			coldMs: 5, began: 3, before: []uint64{1, 2},
		},
		tables: []tableDelta{{name: "t", version: 7, pruned: true, kept: []uint64{1, 4}, written: []Row{{"k", []byte("v"), 1 << 60, 7}}}, {name: "u", version: 2, removed: []string{"k"}}},
	}
}

func FuzzMirrorPage(f *testing.F) {
	f.Add(samplePage().append(nil))
	f.Add(MirrorRequest{Wait: true, leader: "a", tables: map[string]uint64{"t": 1}}.append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		DecodeMirrorRequest(b)
		page, err := decodeMirrorPage(b)
		if err != nil {
			return
		}
		NewImage().with(page)
		if again, err := decodeMirrorPage(page.append(nil)); err != nil || !reflect.DeepEqual(again, page) {
			t.Fatalf("%+v became %+v: %v", page, again, err)
		}
	})
}
