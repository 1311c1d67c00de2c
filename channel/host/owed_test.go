package host

import (
	"testing"
	"testing/synctest"

	"innkeeper/channel"
)

// The next owner's observer hears of what the owner before may still have been telling, and only then.
func TestNewsThatAnotherOwnerMayBeTelling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wanted := channel.SourceHistory
		w, observers := observedPair(t, &wanted)
		defer w.close()
		told := w.publish(0, "told", "a")
		w.hosts[0].Delivered(0, w.epoch, "app", "told", told)
		w.publish(0, "untold", "a")
		for _, n := range observers["n0"].take() {
			if n.MayBeInFlight {
				t.Errorf("there was no owner before: %+v", n)
			}
		}
		w.move(1)
		for _, n := range observers["n1"].take() {
			if n.MayBeInFlight != (n.Name == "untold") {
				t.Errorf("after the move: %+v", n)
			}
		}
		for _, name := range []string{"told", "untold", "new"} {
			w.publish(0, name, "b")
		}
		for _, n := range observers["n1"].take() {
			if n.MayBeInFlight {
				t.Errorf("of a publish of its own: %+v", n)
			}
		}
	})
}
