package messages

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/dispatch"
)

func TestRemovedRuleReleasesStoredPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		healthy, dead := tapRule("healthy", dispatch.SourceChannelMessage), tapRule("dead", dispatch.SourceChannelMessage)
		w := newTapWorld(t, healthy, dead, tapRule("other", dispatch.SourceChannelMessage))
		defer w.taps.Close()
		keepOnly := func(rules ...dispatch.Rule) (stored string) {
			if err := w.taps.Replace("demo", rules); err != nil {
				t.Fatal(err)
			}
			rest(time.Second)
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.told["room"]
		}
		w.publish("room", "a")
		rest(time.Second)
		w.mu.Lock()
		w.refuse["/dead"], w.refuse["/other"] = math.MaxInt, math.MaxInt
		w.mu.Unlock()
		w.publish("room", "b")
		rest(time.Minute)

		first, second := frame.SerialPosition(w.kept["room"][0].Serial), frame.SerialPosition(w.kept["room"][1].Serial)
		if got := keepOnly(healthy, dead); got != first {
			t.Errorf("with one failing rule left, the stored position is %q, want %q", got, first)
		}
		if got := keepOnly(healthy); got != second {
			t.Errorf("with no failing rule left, the stored position is %q, want %q", got, second)
		}
		w.publish("room", "c")
		rest(time.Second)
		if got := fmt.Sprint(w.texts("/healthy")); got != "[a b c]" {
			t.Errorf("the healthy rule delivered %s, want [a b c]", got)
		}
	})
}
