package messages

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

func TestDisabledRuleIsReleasedWhenItsTimeIsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, released := newTapWorld(t), make(chan time.Time, 1)
		w.taps.Close()
		w.taps = New(Config{Source: w, Client: &http.Client{Transport: w}, Expired: func(app string) {
			w.taps.SetDisabled(app, nil)
			_ = w.taps.Replace(app, nil) // removing rules cannot fail
			released <- time.Now()
		}})
		defer w.taps.Close()
		until := time.Now().Add(72 * time.Hour)
		w.taps.SetDisabled("demo", map[string]time.Time{"all": until})
		if err := w.taps.Replace("demo", []dispatch.Rule{tapRule("all", dispatch.SourceChannelMessage)}); err != nil {
			t.Fatal(err)
		}
		if w.taps.Wants("demo", "room") == 0 || len(w.taps.Status()) != 0 {
			t.Errorf("the rule selects %v, and has the status %v", w.taps.Wants("demo", "room"), w.taps.Status())
		}
		if at := <-released; !at.Equal(until) {
			t.Errorf("the rule was released at %v, want %v", at, until)
		}
	})
}
