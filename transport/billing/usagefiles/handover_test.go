package usagefiles

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitCopies(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.step("a", "b", "a") // outside the bubble, because all tests share the compressor's channel
	w.where("file")
	synctest.Test(t, func(t *testing.T) {
		w.T = t
		wait := func(ctx context.Context) time.Duration {
			began := time.Now()
			w.keepers["a"].AwaitCopies(ctx)
			return time.Since(began)
		}
		if took := wait(t.Context()); took != 0 {
			t.Errorf("waited %v although all nodes have the file", took)
		}

		w.start("c", t.TempDir())
		if took := wait(t.Context()); took != copiesPatience {
			t.Errorf("waited %v for a node that never fetches, want %v", took, copiesPatience)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if took := wait(ctx); took != time.Second {
			t.Errorf("waited %v with a deadline of 1s", took)
		}

		waited := make(chan time.Duration)
		go func() { waited <- wait(t.Context()) }()
		time.Sleep(stepEvery)
		w.step("c")
		if took := <-waited; took < stepEvery || took > stepEvery+copiesPoll {
			t.Errorf("waited %v for a node that fetched the file after %v", took, stepEvery)
		}
	})
}
