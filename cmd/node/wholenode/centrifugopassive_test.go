package wholenode

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestCentrifugoPassiveConnection(t *testing.T) {
	runCentrifugo(t, centrifugoNamespaces, func(w centrifugoApp) {
		expectOccupied := func(want bool) {
			w.T.Helper()
			time.Sleep(2 * time.Minute) // longer than the vacate delay, and than a channel stays open
			if got := w.body(w.request(http.MethodGet, "/occupied?key="+nodetest.DemoKey, "")); strings.Contains(got, "log:x") != want {
				w.Fatalf("occupied channels: %s", got)
			}
		}
		const passive = `{"sub":"agent","x-innkeeper-passive":true}`
		agent := w.connect(passive).call("subscribe", `{"channel":"log:x"}`, `{"recoverable":true,"positioned":true,"epoch":"E"}`)
		expectOccupied(false)
		w.publishNumbers("log:x", 1, 1)
		agent.expect(`{"push":{"channel":"log:x","pub":{"data":1,"offset":1}}}`)

		agent.call("subscribe", `{"channel":"room:x"}`, `{}`)
		w.connect(`{"sub":"ada"}`).call("subscribe", `{"channel":"room:x"}`, `{}`).
			call("presence_stats", `{"channel":"room:x"}`, `{"num_clients":1,"num_users":1}`)

		agent.call("refresh", fmt.Sprintf(`{"token":%q}`, w.token(`{"sub":"agent"}`)), `{}`)
		expectOccupied(true)
		agent.call("refresh", fmt.Sprintf(`{"token":%q}`, w.token(passive)), `{}`)
		expectOccupied(false)
		w.publishNumbers("log:x", 2, 2)
		agent.expect(`{"push":{"channel":"log:x","pub":{"data":2,"offset":2}}}`)
	})
}
