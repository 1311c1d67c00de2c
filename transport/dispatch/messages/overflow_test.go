package messages

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

// TestTooManyChannelsWait has more channels wait than the queue takes: those that have waited longest are given up, and counted.
func TestTooManyChannelsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTapWorld(t, tapRule("well", dispatch.SourceChannelMessage), tapRule("down", dispatch.SourceChannelMessage))
		defer w.taps.Close()
		w.taps.withApp("demo", func(a *app) { a.rules[1].queue.limits.channels = 3 })
		w.refuse["/down"] = 1
		w.publish("room0", "0")
		rest(20 * time.Millisecond)
		w.together(func() {
			for i := 1; i < 5; i++ {
				w.publish(fmt.Sprint("room", i), fmt.Sprint(i))
				time.Sleep(time.Millisecond)
			}
		})
		rest(time.Minute)
		if got := w.texts("/down"); !slices.Equal(slices.Sorted(slices.Values(got)), []string{"2", "3", "4"}) {
			t.Errorf("told %v", got)
		}
		if got := w.texts("/well"); len(got) != 5 {
			t.Errorf("the other was told %v", got)
		}
		if s := w.taps.Status(); s[1].Skipped != 2 || s[0].Skipped != 0 || s[0].Held+s[1].Held != 0 {
			t.Errorf("status %+v", s)
		}
	})
}
