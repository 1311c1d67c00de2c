package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/journal"
)

// dirCluster is a testCluster on real data directories.
type dirCluster struct {
	*testCluster
	root string
}

// newDirCluster commits the rows "before", which a snapshot covers, and "after", which only the log has.
func newDirCluster(t *testing.T, n int) *dirCluster {
	c := &dirCluster{root: t.TempDir()}
	c.testCluster = newTestCluster(t, n, func(config *Config) {
		id := config.Disk.NodeID()
		must(t, os.MkdirAll(c.path(id), 0o700))
		must(t, os.WriteFile(filepath.Join(c.path(id), journalFile), nil, 0o600))
		config.NodeID, config.TrailingEntries = id, 3
		config.Disk = dataDir{disk.NewDir(c.path(id), id)}
	})
	_, leader := c.leader()
	for i := range 5 {
		c.put(leader, fmt.Sprint("filler", i))
	}
	c.put(leader, "before")
	c.everyoneHas("before")
	for _, s := range c.stores {
		must(t, s.Snapshot(t.Context()))
	}
	c.put(leader, "after")
	c.everyoneHas("after") // in a journal record of its own: damage to the last record counts as an interrupted write
	c.put(leader, "last")
	c.everyoneHas("last")
	time.Sleep(2 * repairStateInterval)
	return c
}

func (c *dirCluster) path(id string) string { return filepath.Join(c.root, id) }

// tryOpen starts a node as package node does: it repairs what it can, and returns the error otherwise.
func (c *dirCluster) tryOpen(id string) error {
	disk, err := OpenDir(c.path(id))
	if err != nil {
		return err
	}
	for range 2 {
		var s *Store
		listener := c.net.listen(id + ":1")
		s, err = Open(Config{Disk: disk, Listener: listener, Dial: c.net.dialer(id), Forward: c.net, TrailingEntries: 3})
		if err == nil {
			c.stores[id] = s
			c.net.set(id, s)
			return nil
		}
		listener.Close()
		if err := DiscardDamaged(disk, err); err != nil {
			return errors.Join(err, disk.Close())
		}
	}
	return err
}

// edit changes every file in a data directory that matches a pattern.
func edit(pattern string, change func([]byte) []byte) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		files, _ := filepath.Glob(filepath.Join(dir, pattern))
		if len(files) == 0 {
			t.Fatalf("no file matches %s", pattern)
		}
		for _, file := range files {
			b, err := os.ReadFile(file)
			must(t, err)
			changed := change(slices.Clone(b))
			if bytes.Equal(b, changed) {
				t.Fatalf("%s is unchanged", file)
			}
			must(t, os.WriteFile(file, changed, 0o600))
		}
	}
}

// flipIn flips a bit in every occurrence of a text.
func flipIn(text string) func([]byte) []byte {
	return func(b []byte) []byte {
		flipped := []byte(text)
		flipped[len(flipped)-1] ^= 1
		return bytes.ReplaceAll(b, []byte(text), flipped)
	}
}

func flipMiddle(b []byte) []byte { b[len(b)/2] ^= 1; return b }
func halve(b []byte) []byte      { return b[:len(b)/2] }
func empty([]byte) []byte        { return nil }

// damages has the ways to damage a data directory. local means that the directory itself has what is needed to repair it.
var damages = map[string]struct {
	apply func(*testing.T, string)
	local bool
}{
	"entry":                  {edit(journalFile, flipIn("after")), false},
	"journal truncated":      {edit(journalFile, func(b []byte) []byte { return b[:journal.PageSize] }), false},
	"journal missing":        {func(t *testing.T, dir string) { must(t, os.Remove(filepath.Join(dir, journalFile))) }, false},
	"entry below a snapshot": {edit(logFile, flipIn("before")), true},
	"bucket name":            {edit(logFile, flipIn("logs")), false},
	"cluster id":             {edit(logFile, flipIn(string(disk.KeyCluster)+"0123")), true},
	"key of the term":        {edit(logFile, flipIn(keyCurrentTerm)), true},
	"log truncated":          {edit(logFile, func(b []byte) []byte { return b[:3*os.Getpagesize()] }), false},
	"log missing":            {func(t *testing.T, dir string) { must(t, os.Remove(filepath.Join(dir, logFile))) }, false},
	"snapshot":               {edit("snapshots/*/"+snapshotStateFile, flipMiddle), false},
	"snapshot truncated":     {edit("snapshots/*/"+snapshotStateFile, halve), false},
	"voter in a snapshot":    {edit("snapshots/*/"+snapshotMetaFile, flipIn(`"ID":"n0`)), false},
	"metadata truncated":     {edit("snapshots/*/"+snapshotMetaFile, halve), false},
	"node id":                {edit(nodeFile, flipMiddle), true},
	"node id truncated":      {edit(nodeFile, empty), true},
	"manifest":               {edit(manifestFile, flipMiddle), true},
}

func TestDamagedMinorityIsRepairedAutomatically(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDirCluster(t, 3)
		defer c.close()
		c.kill("n2")
		intact := t.TempDir()
		must(t, os.CopyFS(intact, os.DirFS(c.path("n2"))))
		for name, damage := range damages {
			t.Log(name)
			must(t, os.RemoveAll(c.path("n2")))
			must(t, os.CopyFS(c.path("n2"), os.DirFS(intact)))
			damage.apply(t, c.path("n2"))
			must(t, c.tryOpen("n2"))
			c.everyoneHas("before")
			c.everyoneHas("last")
			s := c.stores["n2"]
			until(t, "the node votes again", func() bool {
				cause, _ := s.disk.Get(disk.KeyDiscarded)
				return s.votes.Current() && len(cause) == 0
			})
			_, err := os.Stat(filepath.Join(c.path("n2"), replacedDir))
			if discarded := err == nil; discarded == damage.local {
				t.Errorf("%s: state discarded: %v, want %v", name, discarded, !damage.local)
			}
			if s.config.NodeID != "n2" || !slices.Equal(s.Membership().Servers(), c.stores["n0"].Membership().Servers()) {
				t.Errorf("%s: node %s has the servers %v", name, s.config.NodeID, s.Membership().Servers())
			}
			c.kill("n2")
		}
	})
}

// TestDamagedSingleNode: without another copy, a node never discards its state. It either has everything or names the command.
func TestDamagedSingleNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDirCluster(t, 1)
		defer c.close()
		c.kill("n0")
		dir, intact := c.path("n0"), t.TempDir()
		must(t, os.CopyFS(intact, os.DirFS(dir)))
		// What Repair preserves; the others have no readable state left.
		preserved := map[string]string{
			"entry": "before", "bucket name": "before", "log truncated": "before", "log missing": "before",
			"journal truncated": "before", "journal missing": "before",
			"voter in a snapshot": "last", "metadata truncated": "last",
		}
		for name, damage := range damages {
			t.Log(name)
			must(t, os.RemoveAll(dir))
			must(t, os.CopyFS(dir, os.DirFS(intact)))
			damage.apply(t, dir)
			want := "last"
			if err := c.tryOpen("n0"); damage.local {
				must(t, err)
			} else {
				if err == nil || !strings.Contains(err.Error(), "innkeeper repair --data-dir "+dir) {
					t.Fatalf("%s: got %v, want an error that names the command", name, err)
				}
				want = preserved[name]
				_, err := Repair(dir, RepairOptions{})
				if want == "" {
					if err == nil || !strings.Contains(err.Error(), "innkeeper restore") {
						t.Errorf("%s: got %v, want the advice to restore a backup", name, err)
					}
					continue
				}
				if want != "last" {
					if !errors.Is(err, ErrWouldLose) {
						t.Fatalf("%s: got %v, want ErrWouldLose", name, err)
					}
					_, err = Repair(dir, RepairOptions{AcceptLoss: true})
				}
				must(t, err)
				must(t, c.tryOpen("n0"))
			}
			c.leader()
			c.everyoneHas(want)
			c.kill("n0")
		}
	})
}

// TestRepairWithoutManifest: the directory of an earlier release has no manifest, so the repair takes the command.
func TestRepairWithoutManifest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDirCluster(t, 3)
		defer c.close()
		dir := c.path("n2")
		if _, err := Recover(dir, RecoverOptions{}); !errors.Is(err, ErrInUse) {
			t.Fatalf("recovering a running node: got %v, want ErrInUse", err)
		}
		c.kill("n2")
		if r, err := Repair(dir, RepairOptions{}); err != nil || r != (Repaired{NodeID: "n2"}) {
			t.Fatalf("intact directory: %+v, %v", r, err)
		}
		must(t, os.Remove(filepath.Join(dir, manifestFile)))
		damages["snapshot"].apply(t, dir)
		if err := c.tryOpen("n2"); !disk.IsDamage(err) {
			t.Fatalf("got %v, want damage", err)
		}
		if r, err := Repair(dir, RepairOptions{}); err != nil || !r.Discarded {
			t.Fatalf("damaged directory: %+v, %v", r, err)
		}
		must(t, c.tryOpen("n2"))
		c.everyoneHas("last")
	})
}

// TestRecoverFromDiscardedState: if a majority is damaged, the automatic repairs cannot finish, and Recover uses what they set aside.
func TestRecoverFromDiscardedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDirCluster(t, 3)
		defer c.close()
		for _, id := range []string{"n0", "n1", "n2"} {
			c.kill(id)
		}
		for _, id := range []string{"n0", "n1", "n2"} {
			damages["metadata truncated"].apply(t, c.path(id))
			must(t, c.tryOpen(id))
		}
		c.noLeaderFor(10 * time.Second)
		for _, id := range []string{"n0", "n1", "n2"} {
			c.kill(id)
		}
		_, err := Recover(c.path("n1"), RecoverOptions{})
		must(t, err)
		must(t, c.tryOpen("n1"))
		c.leader()
		c.everyoneHas("last")
	})
}

func TestLeaderReplacesItsDamagedSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDirCluster(t, 3)
		defer c.close()
		c.kill("n2")
		c.leader()
		for _, id := range []string{"n0", "n1"} {
			damages["snapshot"].apply(t, c.path(id))
		}
		damages["log missing"].apply(t, c.path("n2"))
		must(t, c.tryOpen("n2"))
		c.everyoneHas("last")
	})
}
