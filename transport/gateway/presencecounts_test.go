package gateway

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
)

func TestWaitingCallersShareTheNextCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared sharedCounts
		var callers sync.WaitGroup
		var reads int32
		errRead := errors.New("the read failed")
		call := func(ctx context.Context, fails bool, want int32, wantErr error) {
			callers.Go(func() {
				got, err := shared.get(ctx, channelKey{"demo", "room"}, func() (frame.PresenceCounts, error) {
					reads++
					if time.Sleep(time.Second); fails {
						return frame.PresenceCounts{}, errRead
					}
					return frame.PresenceCounts{Users: reads}, nil
				})
				if got.Users != want || err != wantErr {
					t.Errorf("got the result of read %d and %v, want read %d and %v", got.Users, err, want, wantErr)
				}
			})
			synctest.Wait()
		}
		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()

		call(t.Context(), false, 1, nil)
		call(t.Context(), true, 0, errRead)
		call(impatient, false, 0, context.DeadlineExceeded)
		for range 100 { // the first read began before these calls, and the second fails
			call(t.Context(), false, 3, nil)
		}
		if callers.Wait(); reads != 3 || len(shared.channels) != 0 {
			t.Errorf("%d reads and %d channels left, want 3 and 0", reads, len(shared.channels))
		}
	})
}
