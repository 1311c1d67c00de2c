package wholenode

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestWebhooksAreSignedInEachFormat(t *testing.T) {
	const secret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
	sources := map[string]string{
		"innkeeper": "channel.state", "cloudevents": "channel.state", "centrifugo": "channel.state", "ably": "channel.lifecycle",
	}
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		c := newChatApp(cluster.App(), "")
		var signatures sync.Map
		for format, source := range sources {
			c.Backend.HandleFunc("/"+format, func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Webhook-Id") != "" && r.Header.Get("Webhook-Timestamp") != "" {
					signatures.Store(format, r.Header.Get("Webhook-Signature"))
				}
				io.WriteString(w, "{}")
			})
			c.Change("POST", "/rules", fmt.Sprintf(`{"id":%q,"source":%q,"target":{"url":"http://%s/%[1]s","format":%[1]q,"secrets":[%[4]q]}}`,
				format, source, nodetest.BackendAddr, secret))
		}
		time.Sleep(nodetest.Spread)
		c.MustOpen("ably/websocket", nodetest.Ann, chatChannel)
		for format := range sources {
			c.Eventually("a signed request in the format "+format, func() error {
				if signature, _ := signatures.Load(format); !strings.HasPrefix(fmt.Sprint(signature), "v1,") {
					return fmt.Errorf("the signature is %v", signature)
				}
				return nil
			})
		}
	})
}
