package applied

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
)

// fleet runs the keepers of several nodes on one log. A file is written as the names of its keys, such as "old extra".
type fleet struct {
	t     *testing.T
	log   *tablestest.Log
	disks map[string]*memoryDisk

	mu    sync.Mutex            // only the test's goroutine writes these fields
	ids   []string              // all members
	nodes map[string]*fleetNode // the running ones
}

// withFleet starts the nodes a, b and c with the file "old", in simulated time.
func withFleet(t *testing.T, test func(*fleet)) {
	withFounders(t, "old", []string{"a", "b", "c"}, test)
}

func withFounders(t *testing.T, keys string, founders []string, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{t: t, log: tablestest.New(), nodes: map[string]*fleetNode{}}
		defer func() {
			for _, id := range f.running() {
				f.stop(id)
			}
		}()
		f.deploy(keys, founders...)
		test(f)
	})
}

func (f *fleet) members() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.ids)
}

func (f *fleet) running() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.nodes))
}

type fleetNode struct {
	*Keeper
	file atomic.Value
	disk atomic.Pointer[string] // the file after an edit without a reload
	stop func()
}

func fileWith(keys string) File {
	return File{Digest: keys, Apps: func() (json.RawMessage, error) {
		return json.Marshal([]map[string]any{{"id": "demo", "keys": strings.Fields(keys)}})
	}}
}

// memoryDisk implements Disk.
type memoryDisk struct{ record []byte }

func (d *memoryDisk) Load() []byte        { return d.record }
func (d *memoryDisk) Store(record []byte) { d.record = record }

// restore starts a node with a file and the data directory that it had with that file.
func (f *fleet) restore(id, keys string) {
	f.stop(id)
	record, _ := json.Marshal(diskRecord{Digest: keys, Reliable: true})
	f.disks[id] = &memoryDisk{record}
	f.start(id, keys)
}

func (f *fleet) start(id, keys string) {
	if f.disks == nil {
		f.disks = map[string]*memoryDisk{}
	}
	f.disks[id] = cmp.Or(f.disks[id], &memoryDisk{})
	f.stop(id)
	n := &fleetNode{}
	n.file.Store(keys)
	n.Keeper = New(Config{
		Log: f.log, Disk: f.disks[id], Node: id, Name: id, Members: f.running, AllNodes: f.members,
		Spread: func(context.Context, string, uint64) error { return nil }, Logger: slog.New(slog.DiscardHandler),
		File: func() File { return fileWith(n.file.Load().(string)) },
		Reread: func() (string, func(func())) {
			keys := n.disk.Load()
			if keys == nil {
				return "", nil
			}
			return *keys, func(first func()) { first(); n.file.Store(*keys) }
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	n.stop = func() { cancel(); running.Wait() }
	f.mu.Lock()
	f.nodes[id] = n
	if !slices.Contains(f.ids, id) {
		f.ids = append(f.ids, id)
	}
	f.mu.Unlock()
	running.Go(func() { n.Run(ctx) })
	f.settle()
}

// deploy restarts or adds nodes one by one.
func (f *fleet) deploy(keys string, ids ...string) {
	for _, id := range ids {
		f.start(id, keys)
	}
}

func (f *fleet) stop(id string) {
	if n := f.nodes[id]; n != nil {
		n.stop()
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.nodes, id)
	}
}

// remove is innkeeper cluster remove.
func (f *fleet) remove(id string) {
	f.stop(id)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ids = slices.DeleteFunc(f.ids, func(member string) bool { return member == id })
}

// wait lets the running nodes act on their agreement.
func (f *fleet) wait() {
	time.Sleep(settleTime + 2*again)
	f.settle()
}

func (f *fleet) state() State {
	s, err := Read(f.log.All(Table).Written)
	if err != nil {
		f.t.Fatal(err)
	}
	return s
}

func (f *fleet) reload(id, keys string) {
	f.nodes[id].file.Store(keys)
	f.nodes[id].Reloaded()
	f.settle()
}

func (f *fleet) settle() {
	synctest.Wait()
	for _, n := range f.nodes {
		n.Look()
	}
	synctest.Wait()
}

// apply is innkeeper config apply.
func (f *fleet) apply(keys string) {
	apps, _ := fileWith(keys).Apps()
	if err := f.nodes[f.running()[0]].Apply(f.t.Context(), Apps{Digest: keys, By: "operator", Apps: apps}); err != nil {
		f.t.Fatal(err)
	}
	f.settle()
}

// applyAsOlderNode replaces the apps as versions without a history do.
func (f *fleet) applyAsOlderNode(keys string) {
	apps, _ := fileWith(keys).Apps()
	value, _ := (&Apps{Digest: keys, By: byFile + "c", Apps: apps}).encode()
	if _, err := f.log.Put(f.t.Context(), tables.Put{Table: Table, Key: KeyApps, Value: value}); err != nil {
		f.t.Fatal(err)
	}
	f.settle()
}

func (f *fleet) wantNow(keys string) {
	f.t.Helper()
	if s := f.state(); s.Apps == nil || s.Apps.Digest != keys {
		f.t.Fatalf("in effect: %+v, want %q", s.Apps, keys)
	}
}

// want checks the apps in effect, and that they last.
func (f *fleet) want(keys string) {
	f.t.Helper()
	f.wantNow(keys)
	f.wait()
	f.wantNow(keys)
}

func TestOutdatedFiles(t *testing.T) {
	for name, scenario := range map[string]func(f *fleet){
		"a node returns with an earlier revision": func(f *fleet) {
			f.stop("c")
			f.reload("a", "old extra")
			f.reload("a", "new extra")
			f.start("c", "old extra")
			f.want("new extra")
			f.start("c", "old extra")
			f.reload("c", "old extra")
			f.want("new extra")
		},
		"a node returns with an edit of an old file": func(f *fleet) {
			f.stop("c")
			f.reload("a", "new")
			f.start("c", "old extra")
			f.want("new")
			f.reload("c", "old extra more")
			f.want("new")
		},
		"the key was replaced by a restart": func(f *fleet) {
			f.start("a", "new")
			f.start("c", "old extra")
			f.want("new")
		},
		"the key was replaced by a restart that also upgraded the node": func(f *fleet) {
			delete(f.disks, "a")
			f.deploy("new", "a", "b", "c")
			f.start("c", "old extra")
			f.want("new")
		},
		"the key was replaced by config apply": func(f *fleet) {
			f.apply("new")
			f.reload("c", "old extra")
			f.want("new")
		},
		"the key was replaced by an older version": func(f *fleet) {
			f.applyAsOlderNode("new")
			f.start("c", "old extra")
			f.want("new")
		},
		"a key was added and removed in the meantime": func(f *fleet) {
			f.reload("a", "old leaked")
			f.reload("a", "old")
			f.start("c", "old leaked extra")
			f.want("old")
		},
		"a file lacks what was added": func(f *fleet) {
			f.reload("a", "old added")
			f.start("c", "old extra")
			f.want("old added")
		},
		"an up-to-date node is restored from an old disk": func(f *fleet) {
			f.reload("a", "new")
			f.reload("c", "new")
			f.start("c", "old")
			f.want("new")
		},
		"an old disk has a key that the first change removed": func(f *fleet) {
			f.deploy("new", "a", "b", "c")
			f.start("c", "old extra")
			f.want("new")
		},
		"a majority has the outdated file": func(f *fleet) {
			f.reload("a", "new")
			f.start("b", "old extra")
			f.start("c", "old extra")
			f.want("new")
		},
		"the last node catches up with a file that was replaced since": func(f *fleet) {
			f.reload("a", "old extra")
			f.reload("b", "old extra")
			f.apply("new")
			f.start("c", "old extra")
			f.want("new")
		},
		"an edit that includes the missed changes is applied": func(f *fleet) {
			f.reload("a", "new")
			f.start("c", "new extra")
			f.want("new extra")
		},
		"a stale node is updated and then edited": func(f *fleet) {
			f.start("a", "new")
			f.start("c", "old extra")
			f.reload("c", "new")
			f.reload("c", "newer")
			f.want("newer")
		},
		"a rollback by rolling restart is applied at its end": func(f *fleet) {
			for _, id := range f.ids {
				f.start(id, "new")
			}
			for _, id := range f.ids {
				f.want("new")
				f.start(id, "old")
			}
			f.want("old")
		},
		"a reload with an unchanged file does not undo a rollback": func(f *fleet) {
			f.reload("a", "old temporary")
			f.reload("c", "old temporary")
			f.reload("c", "old")
			f.reload("a", "old temporary")
			f.want("old")
		},
		"a reload repairs what an older version overrode": func(f *fleet) {
			f.reload("a", "new")
			f.applyAsOlderNode("old extra")
			f.reload("a", "new")
			f.want("new")
		},
		"a reload does not undo a newer change": func(f *fleet) {
			f.reload("a", "new")
			f.applyAsOlderNode("newer")
			f.reload("a", "new")
			f.want("newer")
		},
		"a reload does not undo config apply": func(f *fleet) {
			f.reload("a", "new")
			f.apply("old")
			f.reload("a", "new")
			f.want("old")
		},
	} {
		t.Run(name, func(t *testing.T) { withFleet(t, scenario) })
	}
}

func TestHistoryIsBounded(t *testing.T) {
	for _, size := range []int{1, changesPerRevision, changesPerRevision + 1} {
		added := entries{}
		for i := range size {
			added[^entry(i)] = true
		}
		var h history
		for i := range 2 * revisionsMax {
			h = h.with(newRevision(fmt.Sprint(i), entries{}, added))
		}
		text, _ := json.Marshal(h)
		if len(h) > revisionsMax || len(text) > 128<<10 || h[len(h)-1].Digest != fmt.Sprint(2*revisionsMax-1) {
			t.Errorf("%d changes each: %d revisions in %d bytes, ending with %s", size, len(h), len(text), h[len(h)-1].Digest)
		}
	}
}
