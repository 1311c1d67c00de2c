package wholenode

import (
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
)

// Pusher's Java client decrypts every event that names an encrypted channel, except the confirmation.
func TestEncryptedChannelsSendNoPlainEvents(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		app := c.App().CreateWithAllDialects()
		app.Change("PATCH", "/dialects/pusher", `{"subscription_count":true}`)
		s := app.MustOpen("pusher/websocket", nodetest.Ann, "private:plain", "private:encrypted-a")
		app.Refused(app.Subscribe(s, "private-encrypted-b", "private-other", ""), "pusher:error")
		app.MustOpen("pusher/websocket", nodetest.Ann, "private:plain", "private:encrypted-a")
		text, err := s.Collect(2 * nodetest.Spread)
		app.Must(err)
		app.Expect(text, "subscription_count")
		if strings.Contains(text, `"channel":"private-encrypted-`) {
			app.Fatalf("an event names an encrypted channel: %s", text)
		}
	})
}
