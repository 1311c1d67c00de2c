package main

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeat(t *testing.T) {
	for name, c := range map[string]struct {
		width    int
		budget   time.Duration
		failsAt  int32
		wantRuns int
	}{
		"up to the limit":        {width: 4, budget: time.Hour, wantRuns: 300},
		"until the time is over": {width: 4, budget: 9500 * time.Millisecond, wantRuns: 40},
		"at least once":          {width: 4, wantRuns: 1},
		"a planted rare failure": {width: 1, budget: time.Hour, failsAt: 117, wantRuns: 117},
	} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			r := repeat(t.Context(), 300, c.width, c.budget, func(context.Context) ([]byte, error) {
				time.Sleep(time.Second)
				if calls.Add(1) == c.failsAt {
					return []byte("--- FAIL"), errors.New("exit status 1")
				}
				return []byte("PASS"), nil
			})
			if failed := c.failsAt != 0; r.runs != c.wantRuns || (r.err != nil) != failed || (string(r.output) == "--- FAIL") != failed {
				t.Errorf("%s: %d runs, the output %q and the error %v; want %d runs", name, r.runs, r.output, r.err, c.wantRuns)
			}
		})
	}
}
