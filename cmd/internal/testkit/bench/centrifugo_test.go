package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/socket"
)

// toyCentrifugo answers as Centrifugo does, one client at a time: a push and the reply to a publish share a frame.
func toyCentrifugo(w http.ResponseWriter, _ *http.Request) {
	conn, buffered, err := w.(http.Hijacker).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
	for {
		text, err := readClientFrame(buffered.Reader)
		if err != nil {
			return
		}
		var command struct {
			ID                              int
			Connect, Subscribe, Unsubscribe *struct{ Channel string }
			Publish                         *struct{ Channel, Data string }
		}
		if json.Unmarshal(text, &command) != nil {
			return
		}
		answer := ""
		switch {
		case command.Connect != nil:
			answer = fmt.Sprintf(`{"id":%d,"connect":{"client":"x","ping":25}}`+"\n{}", command.ID)
		case command.Subscribe != nil && command.Subscribe.Channel == "shut":
			answer = fmt.Sprintf(`{"id":%d,"error":{"code":103,"message":"permission denied"}}`, command.ID)
		case command.Subscribe != nil:
			answer = fmt.Sprintf(`{"id":%d,"subscribe":{}}`, command.ID)
		case command.Unsubscribe != nil:
			answer = fmt.Sprintf(`{"id":%d,"unsubscribe":{}}`, command.ID)
		case command.Publish != nil:
			answer = fmt.Sprintf(`{"push":{"channel":%q,"pub":{"data":%q}}}`+"\n"+`{"id":%d,"publish":{}}`, command.Publish.Channel, command.Publish.Data, command.ID)
		default:
			continue // a pong
		}
		conn.Write(socket.AppendServerFrame(nil, socket.OpText, []byte(answer)))
	}
}

func TestSmallChannelsOfCentrifugo(t *testing.T) {
	addr := serve(t, http.HandlerFunc(toyCentrifugo))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	heard := make(chan string, 1)
	c, err := connectCentrifugo(ctx, addr, func(b []byte) { heard <- string(b) })
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, err := range []error{c.Attach(ctx, "bench:a"), c.Publish("bench:a", "sent@5 x"), c.Detach(ctx, "bench:a")} {
		if err != nil {
			t.Error(err)
		}
	}
	if got := <-heard; !strings.Contains(got, "sent@5 x") {
		t.Errorf("heard %s", got)
	}
	if err := c.Attach(ctx, "shut"); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("a refusal is %v", err)
	}
}
