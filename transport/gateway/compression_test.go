package gateway

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"

	"innkeeper/transport/ws"
)

func TestDeliveryIsCompressedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, Config{Boot: "boot", Compression: ws.Compression{Enabled: true, Level: 1}})
		defer f.Close()
		clients := []*client{f.login(rootKey).subscribe("room")} // does not offer compression
		for range 5 {
			conn, _, err := websocket.Dial(t.Context(), "ws://gateway/", &websocket.DialOptions{
				HTTPClient: &http.Client{Transport: f}, CompressionMode: websocket.CompressionContextTakeover,
			})
			if err != nil {
				t.Fatal(err)
			}
			defer conn.CloseNow()
			c := &client{t: t, ws: conn}
			c.send("login 1 " + rootKey)
			c.read()
			clients = append(clients, c.subscribe("room"))
		}
		publisher, text := f.login(rootKey), strings.Repeat("x", 10_000)
		synctest.Wait()
		before := f.outboxes.Written()
		publisher.send("pub 3 room " + text)
		for _, c := range clients {
			c.expect("message room " + text)
		}
		synctest.Wait()
		if n := f.encoder.deliveries.Load(); n != 2 {
			t.Errorf("the delivery was encoded %d times, want once with compression and once without", n)
		}
		if n := int(f.outboxes.Written() - before); n < len(text) || n > len(text)+1000 {
			t.Errorf("%d bytes were sent, want one uncompressed copy of %d and five short ones", n, len(text))
		}
	})
}
