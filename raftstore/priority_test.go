package raftstore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestVerifyOvertakesABusyLog checks the slowest of many leadership checks on a slow disk. Without priority, each write that is waiting
// has an even chance of going first, so some check waits for ten writes or more.
func TestVerifyOvertakesABusyLog(t *testing.T) {
	const syncTime, checks = 450 * time.Millisecond, 200
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, nil)
		defer c.close()
		id, s := c.leader()
		c.disks[id].OnWrite(func(Write) (time.Duration, error) { return syncTime, nil })
		ctx, cancel := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		writers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				writers.Go(func() { s.Tables().Put(ctx, Put{Table: "busy", Key: fmt.Sprint(i % 8), Value: []byte("x")}) })
				time.Sleep(syncTime / 2)
			}
		})
		var slowest time.Duration
		for range checks {
			time.Sleep(syncTime * 3 / 2)
			began := time.Now()
			if err := s.Verify(ctx); err != nil {
				t.Errorf("the slowest check took %v and failed: %v", time.Since(began), err)
				break
			}
			slowest = max(slowest, time.Since(began))
		}
		cancel()
		writers.Wait()
		c.disks[id].OnWrite(nil)
		if slowest < syncTime/4 || slowest > 4*syncTime {
			t.Errorf("the slowest check took %v; want it to wait for the disk, but for at most 4 writes of %v", slowest, syncTime)
		}
	})
}

func TestRaftApplyHasOneCaller(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") && strings.Contains(string(source), "raft.Apply") {
			t.Errorf("%s calls Raft.Apply; use verifyPriority.apply, which lets leadership checks go first", file)
		}
	}
}
