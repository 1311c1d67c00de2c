package host

import (
	"testing"
	"testing/synctest"

	"innkeeper/channel/frame"
)

func TestPublishOfADeadGatewayIsRefused(t *testing.T) {
	for name, takeover := range map[string]bool{"serving": false, "during a takeover": true} {
		bubble(t, name, func(t *testing.T) {
			h := newHouse(t, nil).serve(boot1, boot2)
			if takeover {
				h.acquire()
			}
			h.SetMembers([]frame.GatewayID{boot1})
			h.publish(boot2, "room", 5)
			h.snapshot(boot1)
			synctest.Wait()
			if m := one[*frame.Published](h, boot2); m.Refusal != frame.NotOwner {
				t.Errorf("the answer is %+v, want a refusal", m)
			}
		})
	}
}
