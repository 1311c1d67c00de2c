package stored

import (
	"context"
	"slices"
	"testing"
	"time"

	"innkeeper/channel"
)

// joinsWithSpares is joins for a replica whose backlog reaches back to when the spares were last in sync.
func (w *world) joinsWithSpares(node string, at int, owner string, spares ...string) {
	holders := []channel.Holders{{Layout: 1, Last: 1<<64 - 1, Nodes: []string{owner}, Spares: spares}}
	w.await("mark", func(done func()) { w.runs[node].SetSince(1, 0, w.at(at), holders, done) })
}

// hang makes a node accept requests without answering them. It stays live until it is cut off.
func (w *world) hang(node string) { w.hung.Store(node, true) }

// awaitHung blocks a request to a node that hangs.
func (w *world) awaitHung(ctx context.Context, node string) error {
	if _, hung := w.hung.Load(node); !hung {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

// The source hangs at different stages of a fetch, and is declared dead two seconds later. A second after that, reads must be complete.
func TestSpareReplacesASourceThatHangs(t *testing.T) {
	for name, c := range map[string]struct {
		reader string
		join   func(w *world)
	}{
		"before it answers": {"c", func(w *world) {
			w.hang("a")
			w.joinsWithSpares("c", 41, "a", "b")
		}},
		"while the fetch waits for room": {"c", func(w *world) {
			w.fill("c", 8)
			w.joinsWithSpares("c", 41, "a", "b")
			time.Sleep(time.Second)
			w.hang("a")
		}},
		"while the fetch waits for its turn": {"c", func(w *world) {
			for range fetchesMax {
				w.runs["c"].slots <- struct{}{}
			}
			w.joinsWithSpares("c", 41, "a", "b")
			time.Sleep(time.Second)
			w.hang("a")
		}},
		"the replica is its own spare": {"b", func(w *world) {
			w.hang("a")
			w.joinsWithSpares("b", 41, "a", "b")
		}},
		"the replica's source was fetching from it": {"d", func(w *world) {
			w.hang("a")
			w.fill("c", 8)
			w.joinsWithSpares("c", 41, "a", "b")
			w.joins("d", 42, "c")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inFakeTime(t, func(w *world) {
				w.start("c")
				w.start("d")
				c.join(w)
				time.Sleep(2 * time.Second)
				w.cut("a", true)
				time.Sleep(time.Second)
				if got := w.read(c.reader, channel.StoredRange{}, 0); got != numbers(1, 40, 1) {
					w.Errorf("%s reads %s", c.reader, got)
				}
				if since := w.runs[c.reader].Since(1, 0); since != w.at(0) {
					w.Errorf("%s is complete since %v", c.reader, since)
				}
			})
		})
	}
}

// Without a spare, some messages may be on the failed node alone, and a partial history would be wrong.
func TestFormerReplicaIsNoSpare(t *testing.T) {
	inFakeTime(t, func(w *world) {
		w.publish(41, 45, "a")
		w.start("c")
		w.cut("a", true)
		w.joins("c", 50, "a")
		time.Sleep(10 * time.Second)
		if got := w.read("c", channel.StoredRange{}, 0); got != "error" {
			w.Errorf("c reads %s", got)
		}
		w.cut("a", false)
		time.Sleep(time.Second)
		w.alone("c", numbers(1, 45, 1))
	})
}

func TestCoverage(t *testing.T) {
	lacking := func(since int64, owner string, spares ...string) []*source {
		h := everything(owner)
		h.Spares = spares
		return []*source{newSource(h, at(since))}
	}
	for name, c := range map[string]struct {
		parts map[string]*part
		want  []string
	}{
		"complete spare":             {map[string]*part{"b": {since: at(1)}}, []string{"b"}},
		"spare is down":              {nil, nil},
		"spare has a new disk":       {map[string]*part{"b": {since: at(60)}}, nil},
		"spare has joined again":     {map[string]*part{"b": {since: at(60), had: at(1), lacks: lacking(60, "a")}}, []string{"b"}},
		"spare never caught up":      {map[string]*part{"b": {since: at(30), lacks: lacking(30, "a")}}, nil},
		"spare has a spare":          {map[string]*part{"b": {since: at(30), lacks: lacking(30, "a", "d")}, "d": {since: at(1)}}, []string{"b", "d"}},
		"spares refer to each other": {map[string]*part{"b": {since: at(30), lacks: lacking(30, "d")}, "d": {since: at(20), lacks: lacking(20, "b")}}, nil},
	} {
		search := coverage{partOf: func(node string, _ place) *part { return c.parts[node] }}
		if nodes, since, _ := search.ofSource(lacking(50, "a", "b")[0]); !slices.Equal(nodes, c.want) || (since == at(1)) != (c.want != nil) {
			t.Errorf("%s: %v since %v, want %v", name, nodes, since, c.want)
		}
	}
}

func TestCoverageByThePreviousLayout(t *testing.T) {
	h := everything("owner")
	h.Layout, h.Previous = 2, []channel.Holders{{Layout: 1, Nodes: []string{"owner", "b"}}, {Layout: 1, Part: 1, Nodes: []string{"owner", "c"}}}
	b, c := visit{node: "b", at: place{1, 0}}, visit{node: "c", at: place{1, 1}}
	fetching := &part{since: at(30), lacks: []*source{newSource(everything("owner"), at(30))}}
	for name, tc := range map[string]struct {
		parts map[visit]*part
		want  []string
	}{
		"both partitions":     {map[visit]*part{b: {since: at(1)}, c: {since: at(5)}}, []string{"b", "c"}},
		"one is down":         {map[visit]*part{b: {since: at(1)}}, nil},
		"one never caught up": {map[visit]*part{b: {since: at(1)}, c: fetching}, nil},
	} {
		search := coverage{partOf: func(node string, at place) *part { return tc.parts[visit{node: node, at: at}] }}
		saved := readPart((&part{since: at(50), lacks: []*source{newSource(h, at(50))}}).encode())
		if nodes, since, _ := search.ofSource(saved.lacks[0]); !slices.Equal(nodes, tc.want) || (since == at(5)) != (tc.want != nil) {
			t.Errorf("%s: %v since %v, want %v", name, nodes, since, tc.want)
		}
		if copies := references(saved.lacks, search.partOf); !slices.Contains(copies, b) || !slices.Contains(copies, c) {
			t.Errorf("%s: the fetch depends on %v", name, copies)
		}
	}
}
