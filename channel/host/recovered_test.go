package host

import (
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/serial"
)

// A publish that the archive merges from another node appears in history at once, although memory covers its period and lacks it.
func TestRecoveredPublishAppearsInHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := NewMemoryArchive(0)
		h := shelf(t, disk)
		first := h.say("a")
		time.Sleep(time.Second)
		at := serial.At(time.Now().UnixMilli(), 0)
		time.Sleep(time.Second)
		h.say("c")
		merged := &frame.Delivery{Serial: at.Format("x"), TimeMs: at.UnixMs(), Messages: []frame.Message{{Kind: frame.StringData, Data: []byte("b")}}}
		disk.Write(positionOf("app", "room"), lasting.Persist, []channel.Stored{history.Encode(merged)}, nil)
		synctest.Wait()
		if got := texts(h.past(frame.History{After: first})); got != "c" {
			t.Fatalf("before the channel is notified, memory should answer with c, got %q", got)
		}
		h.Recovered("app", "room", at)
		for want, q := range map[string]frame.History{"b c": {After: first}, "c b": {Backwards: true, Limit: 2}, "a b c": {}} {
			if got := texts(h.past(q)); got != want {
				t.Errorf("%+v: got %q, want %q", q, got, want)
			}
		}
	})
}
