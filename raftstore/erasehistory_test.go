package raftstore

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/raftstore/internal/disk"
)

func filesWith(t *testing.T, root, text string) (paths []string) {
	must(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, _ error) error {
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(text)) {
			paths = append(paths, path)
		}
		return nil
	}))
	return paths
}

func TestEraseHistoryLeavesNoCopyInFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newDirCluster(t, 3)
		defer c.close()
		_, leader := c.leader()
		for range 100 { // more than clearChunk pages
			_, err := leader.Tables().Put(t.Context(), Put{Table: "t", Key: "row", Value: bytes.Repeat([]byte("secret"), 5000)})
			must(t, err)
		}
		c.put(leader, "written")
		c.everyoneHas("written")
		must(t, leader.Snapshot(t.Context()))
		c.put(leader, "row")
		c.put(leader, "replaced")
		c.everyoneHas("replaced")
		if found := filesWith(t, c.root, "secret"); len(found) < 5 {
			t.Fatalf("the text is in %q, want each log, and the journal and snapshot of the leader", found)
		}
		var wg sync.WaitGroup
		for _, s := range c.stores {
			wg.Go(func() {
				if err := s.EraseHistory(t.Context()); err != nil || s.raft.ReloadableConfig().TrailingLogs != s.config.TrailingEntries {
					t.Errorf("got %v, and the settings %+v", err, s.raft.ReloadableConfig())
				}
			})
		}
		time.Sleep(disk.SnapshotsKept * compactDelay)
		for i := range 10 {
			c.put(leader, fmt.Sprint("meanwhile", i))
		}
		wg.Wait()
		if found := filesWith(t, c.root, "secret"); len(found) > 0 {
			t.Errorf("the text is still in %q", found)
		}
		var ids []string
		for id := range c.stores {
			c.kill(id)
			ids = append(ids, id)
		}
		for _, id := range ids {
			must(t, c.tryOpen(id))
		}
		c.everyoneHas("before")
		c.everyoneHas("meanwhile9")
	})
}
