package events

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

// expectDelivery lets the rule work, and then checks a channel's state and a part of its error.
func (w *parkingWorld) expectDelivery(channel string, state dispatch.DeliveryState, failure string) {
	w.t.Helper()
	rest(2 * time.Minute)
	_, _, events := w.log.Read("demo", 0, 100)
	events = slices.DeleteFunc(events, func(e dispatch.Event) bool { return e.Channel != channel })
	got := w.leader.Deliveries(w.t.Context(), "demo", events)[0]
	rightError := strings.Contains(got.LastError, failure) && (failure == "") == (got.LastError == "")
	if got.State != state || !rightError {
		w.t.Errorf("%s: %+v, want %s with the error %q", channel, got, state, failure)
	}
}

func TestDeliveriesOfAChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newParkingWorld(t, 400, func(r *dispatch.Rule) { r.Channels = regexp.MustCompile("bad|good") })
		w.log.occupy("bad", "good", "filtered")
		for _, finished := range []dispatch.DeliveryState{dispatch.DeliveryDone, dispatch.DeliveryPassed} {
			w.expectDelivery("bad", dispatch.DeliveryParked, "400")
			w.expectDelivery("good", finished, "")
			w.expectDelivery("filtered", dispatch.DeliveryNoEvent, "")
			w.elect()
		}
		_, err := w.leader.Skip(t.Context(), "demo", "state", nil)
		if err != nil {
			t.Fatal(err)
		}
		w.expectDelivery("bad", dispatch.DeliveryPassed, "")
		w.rule.Channels = nil
		w.elect()
		w.expectDelivery("bad", dispatch.DeliveryPassed, "")
		w.expectDelivery("filtered", dispatch.DeliveryPassed, "")
		w.log.occupy("later")
		rest(time.Hour) // the rule is suspended
		w.expectDelivery("later", dispatch.DeliveryDone, "")

		w.sink.set(always(503, ""))
		w.rule.After = w.log.last()
		w.elect()
		w.expectDelivery("good", dispatch.DeliveryBeforeRule, "")
		w.log.occupy("good")
		w.expectDelivery("good", dispatch.DeliveryWaiting, "503")
		w.leader.Lead(false)
		w.expectDelivery("good", dispatch.DeliveryUnknown, "")
	})
}

func TestASkipDoesNotHideLaterDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newParkingWorld(t, 400, func(*dispatch.Rule) {})
		w.log.occupy("bad", "good")
		w.expectDelivery("bad", dispatch.DeliveryParked, "400")
		_, err := w.leader.Skip(t.Context(), "demo", "state", nil)
		if err != nil {
			t.Fatal(err)
		}
		w.log.occupy("later")
		for range 2 {
			w.expectDelivery("bad", dispatch.DeliveryPassed, "")
			w.expectDelivery("good", dispatch.DeliveryDone, "")
			w.expectDelivery("later", dispatch.DeliveryDone, "")
			rest(time.Hour) // the rule is suspended
		}
	})
}

func TestDeliveriesInATotalOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newParkingWorld(t, 400, func(r *dispatch.Rule) { r.Lanes = 1 })
		w.log.occupy("first", "bad", "last")
		w.expectDelivery("first", dispatch.DeliveryDone, "")
		w.expectDelivery("bad", dispatch.DeliveryParked, "400")
		w.expectDelivery("last", dispatch.DeliveryWaiting, "400")
	})
}
