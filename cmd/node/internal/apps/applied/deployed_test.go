package applied

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"innkeeper/cluster/tables"
)

func (f *fleet) put(key, value string) {
	if _, err := f.log.Put(f.t.Context(), tables.Put{Table: Table, Key: key, Value: []byte(value)}); err != nil {
		f.t.Fatal(err)
	}
}

// leftByOlderVersion stops all nodes, and writes the rows of version 0.8 for nodes that have refused a file.
func (f *fleet) leftByOlderVersion(refused string, ids ...string) {
	for _, id := range f.running() {
		f.stop(id)
	}
	s := f.state()
	for i := range s.history {
		s.history[i].Version, s.history[i].FromFile = 0, false
	}
	older, _ := json.Marshal(s.history)
	f.put(keyHistory, string(older))
	version, _ := json.Marshal(s.version)
	for _, id := range ids {
		f.put("file/"+id, refused)
		f.put("rejected/"+id, refused+" "+string(version))
	}
}

func (f *fleet) wantIgnored(want bool) {
	f.t.Helper()
	if got := f.state().Ignored(f.running()); got != want {
		f.t.Fatalf("the files are reported as ignored: %v, want %v", got, want)
	}
}

func (f *fleet) wantWaiting(ids ...string) {
	f.t.Helper()
	if got := f.state().Waiting(f.running()); !slices.Equal(got, ids) {
		f.t.Fatalf("the files of %q are reported as waiting, want %q", got, ids)
	}
}

func TestDeployedFiles(t *testing.T) {
	for name, scenario := range map[string]func(f *fleet){
		"a rollback restarts only the first node": func(f *fleet) {
			f.start("c", "typo")
			f.want("typo")
			f.start("c", "old")
			f.want("old")
		},
		"a rollback skips two unfinished rollouts": func(f *fleet) {
			f.deploy("typo", "c", "b")
			f.start("c", "worse")
			f.start("c", "old")
			f.want("worse")
			f.start("b", "old")
			f.want("old")
		},
		"a rollback and a later upgrade beside a dead member": func(f *fleet) {
			f.deploy("old", "d")
			f.deploy("old leaked", "d", "c", "b", "a")
			f.stop("d")
			f.deploy("old", "c", "b", "a")
			f.wait()
			f.want("old")
			f.start("c", "new")
			f.want("new")
		},
		"a member that missed a rollback does not undo it": func(f *fleet) {
			f.deploy("old leaked", "c", "b", "a")
			f.stop("c")
			f.deploy("old", "b", "a")
			f.wait()
			f.start("c", "old leaked")
			f.reload("c", "old leaked")
			f.want("old")
		},
		"the last node with the newer file stops": func(f *fleet) {
			f.deploy("new", "c", "b", "a")
			f.deploy("old", "c", "b")
			f.want("new")
			f.stop("a")
			time.Sleep(settleTime + 2*again) // no row changes
			f.wantNow("old")
		},
		"the last node with the newer file restarts": func(f *fleet) {
			f.deploy("new", "c", "b", "a")
			f.deploy("old", "c", "b")
			for range 3 {
				f.stop("a")
				time.Sleep(settleTime - again)
				f.start("a", "new")
			}
			f.want("new")
		},
		"the only node with the new file fails": func(f *fleet) {
			f.reload("a", "new")
			f.stop("a")
			f.want("new")
			f.wantIgnored(true)
			f.remove("a")
			f.deploy("old", "d", "b", "c")
			f.want("new")
			f.apply("old")
			f.wantIgnored(false)
		},
		"the only node with the new file corrects it and fails": func(f *fleet) {
			f.deploy("web leaked", "c", "b", "a")
			f.start("c", "wbe")
			f.start("c", "web")
			f.stop("c")
			f.want("wbe")
			f.wantIgnored(true)
			f.deploy("web", "b", "a")
			f.want("web")
		},
		"the row of the only node with the new file expires": func(f *fleet) {
			f.reload("a", "new")
			f.remove("a")
			if _, err := f.log.Delete(f.t.Context(), Table, keyFile+"a"); err != nil {
				f.t.Fatal(err)
			}
			f.want("new")
		},
		"a node gets an old disk while the other up-to-date one is down": func(f *fleet) {
			f.deploy("new", "a", "b")
			f.stop("b")
			f.start("a", "old")
			f.want("new")
		},
		"a rollback does not undo an earlier config apply": func(f *fleet) {
			f.apply("new")
			f.start("a", "new extra")
			f.start("a", "old")
			f.want("new extra")
			f.wantIgnored(true)
		},
		"a rollback returns to a file that config apply applied": func(f *fleet) {
			f.apply("old")
			f.start("a", "typo")
			f.start("a", "old")
			f.want("old")
		},
		"new nodes with the unchanged file do not undo config apply": func(f *fleet) {
			f.apply("new")
			for _, id := range f.running() {
				f.remove(id)
				f.start(id+"2", "old")
			}
			f.want("new")
		},
		"new nodes with another file replace config apply": func(f *fleet) {
			f.apply("new")
			for _, id := range f.running() {
				f.want("new")
				f.start(id+"2", "newer")
				f.remove(id)
			}
			f.wait()
			f.want("newer")
		},
		"a new node does not outvote files without apps": func(f *fleet) {
			f.apply("new")
			f.deploy("", "a", "b", "c")
			f.wantIgnored(false)
			f.start("d", "other")
			f.want("new")
		},
		"a stale node is left alone": func(f *fleet) {
			f.deploy("new", "a", "b", "c")
			f.start("c", "old")
			f.stop("a")
			f.stop("b")
			f.want("new")
			f.start("c", "old")
			f.want("new")
			f.wantIgnored(true)
		},
		"the last node after a scale-down is rolled back": func(f *fleet) {
			f.deploy("new", "a", "b", "c")
			f.stop("c")
			f.stop("b")
			f.start("a", "old")
			f.wait()
			f.want("old")
		},
		"an old host returns after all were replaced": func(f *fleet) {
			f.deploy("new", "d", "e", "f")
			for _, id := range []string{"a", "b", "c"} {
				f.stop(id)
			}
			f.wait()
			f.start("a", "old")
			f.want("new")
		},
		"a new node does not bring its own apps": func(f *fleet) {
			f.start("d", "other")
			f.want("old")
			f.wantWaiting("d")
		},
		"a rollback first removes a new node": func(f *fleet) {
			f.deploy("typo", "d", "c")
			f.stop("d")
			f.start("c", "old")
			f.wait()
			f.want("old")
		},
		"a rollback removes a new node last": func(f *fleet) {
			f.deploy("typo", "c", "d")
			f.start("c", "old")
			f.stop("d")
			f.wait()
			f.want("old")
		},
		"the only node with the new file is restored with its disk": func(f *fleet) {
			f.start("c", "new")
			f.restore("c", "old")
			f.want("new")
			f.start("c", "old")
			f.want("new")
			f.wantIgnored(true)
		},
		"a file waits for the last node": func(f *fleet) {
			f.deploy("old temporary", "a", "b", "c")
			f.deploy("old", "a", "b")
			f.want("old temporary")
			f.wantWaiting("a", "b")
			f.start("c", "old")
			f.want("old")
			f.wantWaiting()
		},
		"files that have missed a change do not wait": func(f *fleet) {
			f.reload("a", "new")
			f.wantWaiting()
		},
		"a stopped node of 0.9 has the change but no receipt": func(f *fleet) {
			f.reload("a", "new")
			f.reload("b", "new")
			f.stop("a")
			if _, err := f.log.Delete(f.t.Context(), Table, keyReceipt+"a"); err != nil {
				f.t.Fatal(err)
			}
			f.start("b", "old")
			f.want("new")
		},
		"0.8 has ignored the rollback of one node": func(f *fleet) {
			f.start("c", "typo")
			f.leftByOlderVersion("old", "c")
			f.deploy("old", "a", "b", "c")
			f.want("old")
		},
		"0.8 has ignored a rollout beside a dead member": func(f *fleet) {
			f.deploy("old leaked", "c", "b", "a")
			f.leftByOlderVersion("new", "a", "b")
			f.deploy("new", "a", "b")
			f.wait()
			f.want("new")
		},
	} {
		t.Run(name, func(t *testing.T) { withFleet(t, scenario) })
	}
}
