package messages

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
)

// TestLingerEndsWhileAChannelIsRefused publishes a message while the rule waits for more to batch and a refused channel waits for its next
// attempt: the message does not wait for that attempt.
func TestLingerEndsWhileAChannelIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rule := tapRule("all", dispatch.SourceChannelMessage)
		rule.Linger = 5 * time.Millisecond
		w := newTapWorld(t, rule)
		defer w.taps.Close()
		w.bad, w.badAs = "poison", http.StatusInternalServerError
		w.publish("bad", "poison")
		for i := range 60 { // the backoff of the refused channel grows
			rest(time.Second)
			w.publish("room", fmt.Sprint(i))
		}
		rest(time.Second)
		for i := range 20 {
			a, b := fmt.Sprint("a", i), fmt.Sprint("b", i)
			w.publish("room", a)
			rest(time.Millisecond)
			w.publish("room", b)
			rest(100 * time.Millisecond)
			if got := w.texts("/all"); !slices.Contains(got, a) || !slices.Contains(got, b) {
				t.Fatalf("%s and %s: the last accepted is %s", a, b, got[len(got)-1])
			}
		}
	})
}

// TestExpiredMessagesAreNoGapForAHealthyTarget has the node forget a quiet channel while another rule's target is down: only that one has
// missed something.
func TestExpiredMessagesAreNoGapForAHealthyTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newHostWorld(t, channel.Persist{}, tapRule("all", dispatch.SourceChannelMessage), tapRule("down", dispatch.SourceChannelMessage))
		defer w.close()
		w.tapWorld.mu.Lock()
		w.refuse["/down"] = 1 << 30
		w.tapWorld.mu.Unlock()
		for _, text := range []string{"a", "b", "c"} {
			w.say(text)
			w.expect("[" + text + "]")
			rest(10 * time.Minute)
		}
		w.say("d")
		w.tapWorld.mu.Lock()
		w.refuse["/down"] = 0
		w.tapWorld.mu.Unlock()
		rest(time.Minute)
		if got := fmt.Sprint(w.texts("/down")); got != "[gap d]" {
			t.Errorf("the other target received %s", got)
		}
	})
}

// TestNewChannelOvertakesRefusedOnes has a target refuse the messages of many channels, and nothing else to accept: a message on another
// channel waits for the next attempt, not for all of them.
func TestNewChannelOvertakesRefusedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTapWorld(t, tapRule("all", dispatch.SourceChannelMessage))
		defer w.taps.Close()
		w.bad, w.badAs = "poison", http.StatusInternalServerError
		for i := range 10 {
			w.publish(fmt.Sprint("bad", i), "poison")
		}
		rest(5 * time.Minute)
		w.publish("room", "good")
		rest(health.RetryMax + time.Second)
		if got := fmt.Sprint(w.texts("/all")); got != "[good]" {
			t.Errorf("accepted %s", got)
		}
	})
}

// TestRefusedChannelIsNotStarved refuses a good message once, then only those of ever new channels.
func TestRefusedChannelIsNotStarved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTapWorld(t, tapRule("all", dispatch.SourceChannelMessage))
		defer w.taps.Close()
		w.refuse["/all"] = 1
		w.bad, w.badAs = "poison", http.StatusInternalServerError
		w.publish("room", "good")
		for i := range 100 {
			rest(time.Millisecond)
			w.publish(fmt.Sprint("bad", i), "poison")
		}
		for i := range 100 {
			rest(time.Second)
			w.publish(fmt.Sprint("worse", i), "poison")
		}
		if got := fmt.Sprint(w.texts("/all")); got != "[good]" {
			t.Errorf("accepted %s", got)
		}
	})
}
