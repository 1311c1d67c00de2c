package messages

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

// newSwapWorld has two rules about messages, of which "behind" owes b and c: its request takes until a second after the
// beginning and is then refused. The other is told d at 600 ms.
func newSwapWorld(t *testing.T) *tapWorld {
	w := newTapWorld(t, tapRule("well", dispatch.SourceChannelMessage), tapRule("behind", dispatch.SourceChannelMessage))
	w.publish("room", "a")
	rest(time.Second)
	w.mu.Lock()
	w.refuse["/behind"] = 1 << 30
	w.slow["/behind"], w.slow["/well"] = time.Second, 150*time.Millisecond
	w.mu.Unlock()
	w.publish("room", "b")
	w.publish("room", "c")
	rest(450 * time.Millisecond)
	w.publish("room", "d")
	rest(50 * time.Millisecond)
	return w
}

// edit gives the rule "behind" another target while its request is in flight. It returns at 700 ms, when the other rule has delivered d
// and the new target is still waiting for that request to end.
func (w *tapWorld) edit() {
	edited := tapRule("behind", dispatch.SourceChannelMessage)
	edited.URL = "http://backend/edited"
	if err := w.taps.Replace("demo", []dispatch.Rule{tapRule("well", dispatch.SourceChannelMessage), edited}); err != nil {
		w.t.Fatal(err)
	}
	rest(200 * time.Millisecond)
	if got := fmt.Sprint(w.texts("/well"), w.texts("/edited")); got != "[a b c d] []" {
		w.t.Errorf("the targets received %s", got)
	}
}

// TestEditedRuleKeepsWhatItOwes has another rule get on, and a message come, while the request of the old rule ends.
func TestEditedRuleKeepsWhatItOwes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t)
		defer w.taps.Close()
		w.edit()
		if w.told["room"] != "01726585978590-001" {
			t.Errorf("told up to %v though one rule was not", w.told)
		}
		w.publish("room", "e")
		rest(time.Minute)
		if got := fmt.Sprint(w.texts("/edited")); got != "[b c d e]" {
			t.Errorf("told %v", got)
		}
		if w.told["room"] != "01726585978590-005" {
			t.Errorf("told up to %v", w.told)
		}
	})
}

// TestTenureEndsWhileARuleChanges leaves the rest to the next owner.
func TestTenureEndsWhileARuleChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t)
		defer w.taps.Close()
		w.edit()
		w.taps.TermEnded(0, 1)
		rest(time.Hour)
		if got := fmt.Sprint(w.texts("/edited")); got != "[]" {
			t.Errorf("told %v after the end", got)
		}
		w.mu.Lock()
		w.epoch = 2
		w.mu.Unlock()
		w.publish("room", "e")
		rest(time.Minute)
		if got := fmt.Sprint(w.texts("/edited")); got != "[b c d e]" {
			t.Errorf("told %v", got)
		}
	})
}

// TestEditedRuleIsNotToldAgain edits the rule that owes nothing while the other one's target is down.
func TestEditedRuleIsNotToldAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSwapWorld(t)
		defer w.taps.Close()
		rest(time.Second)
		edited := tapRule("well", dispatch.SourceChannelMessage)
		edited.URL = "http://backend/edited"
		if err := w.taps.Replace("demo", []dispatch.Rule{edited, tapRule("behind", dispatch.SourceChannelMessage)}); err != nil {
			t.Fatal(err)
		}
		w.publish("room", "e")
		rest(time.Minute)
		if got := fmt.Sprint(w.texts("/edited")); got != "[e]" {
			t.Errorf("told %v", got)
		}
	})
}
