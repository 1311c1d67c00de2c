package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"

	processes "innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/internal/testkit/pusherclient"
)

// filled returns a text of at most size bytes: prefix, then item with commas between the copies, then suffix.
func filled(size int, prefix, item, suffix string) string {
	return prefix + strings.Repeat(item+",", (size-len(prefix)-len(suffix))/(len(item)+1)-1) + item + suffix
}

// sized returns a text of exactly size bytes, with padding between prefix and suffix.
func sized(size int, prefix, suffix string) string {
	return prefix + strings.Repeat("x", size-len(prefix)-len(suffix)) + suffix
}

// TestWorstInput sends a node with 256 MiB the input that takes the most memory on each route and in each type of frame, and input just
// beyond each limit. The node must answer as expected, and stay within its size.
func TestWorstInput(t *testing.T) {
	if processes.Raced {
		t.Skip("the race detector multiplies the memory")
	}
	t.Parallel()
	const size, message, frame, kb, mb = 256 << 20, 1 << 20, 6<<20 + 128<<10, 1 << 10, 1 << 20
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.environ = []string{fmt.Sprint("GOMEMLIMIT=", size/10*9)}
	text, err := os.ReadFile(s.file)
	if err == nil {
		err = os.WriteFile(s.file, []byte(strings.Replace(string(text), "{id: demo,", `{id: demo, limits: {messageSize: 1MB},
  pusher: {app_id: "1", key: k, secret: s, public_channels: true},
  centrifugo: {http_api: {insecure: true}, http_stream: {enabled: true}, client: {insecure: true}, channel: {without_namespace: {history_size: 100, history_ttl: 5m}}},`, 1)), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	p := s.serve(t).ready(s)
	base := "http://" + s.client
	post := func(path, body string) string {
		if pusherPath, ok := strings.CutPrefix(path, "pusher:"); ok {
			status, answer, err := pusherclient.App{ID: "1", Key: "k", Secret: "s", URL: base}.Call(t.Context(), http.MethodPost, pusherPath, nil, body)
			return fmt.Sprint(status, " ", answer, err)
		}
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, base+path, strings.NewReader(body))
		req.SetBasicAuth("demo.root", "geheim")
		req.Header.Set("Content-Type", "application/json")
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return err.Error()
		}
		defer res.Body.Close()
		answer, _ := io.ReadAll(res.Body)
		return fmt.Sprint(res.StatusCode, " ", string(answer))
	}
	// send returns the first message that has want, or how the connection ended.
	send := func(path, hello, frame, want string) string {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		conn, _, err := websocket.Dial(ctx, "ws://"+s.client+path, nil)
		if err != nil {
			return err.Error()
		}
		defer conn.CloseNow()
		conn.SetReadLimit(-1)
		if hello != "" {
			conn.Write(ctx, websocket.MessageText, []byte(hello))
		}
		conn.Write(ctx, websocket.MessageText, []byte(frame)) // the node may close the connection meanwhile
		for last := []byte(nil); ; {
			_, b, err := conn.Read(ctx)
			if err != nil {
				return fmt.Sprintf("closed with %d after %.300s", websocket.CloseStatus(err), last)
			}
			if last = b; strings.Contains(string(b), want) {
				return string(b)
			}
		}
	}
	check := func(name, got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %.400s, want %s", name, got, want)
		}
		if peak := p.peak(t); peak > size {
			t.Fatalf("%s: the node has used %d MiB", name, peak>>20)
		}
	}
	p.until("the app's streams", func() bool { return strings.Contains(post("/api/history", `{"channel":"full"}`), "epoch") })
	for range 100 {
		check("filling a stream", post("/api/publish", sized(60*kb, `{"channel":"full","data":"`, `"}`)), "offset")
	}
	const history = `{"history":{"channel":"full","limit":100}}`
	for _, c := range []struct{ path, body, want string }{
		{"/channels/a/messages", sized(message, `{"data":"`, `"}`), "201"},
		{"/channels/a/messages", sized(message+20, `{"data":"`, `"}`), "40009"},
		{"/channels/a/messages", sized(frame+1, `{"data":"`, `"}`), "413"},
		{"/channels/a/messages", filled(frame, `[`, `{}`, `]`), "40034"},
		{"/channels/a/messages", filled(frame, `{"data":[`, `{}`, `]}`), "40009"},
		{"/channels/a/messages", filled(frame, `{"extras":{"a":[`, `{}`, `]}}`), "400"},
		{"/messages", filled(frame, `[`, `{}`, `]`), "400"},
		{"/messages", filled(frame, `{"messages":{},"channels":[`, `"a"`, `]}`), "400"},
		{"/messages", filled(frame, `[`, filled(3*kb, `{"channels":"a","messages":[`, `{}`, `]}`), `]`), "400"},
		{"/keys/demo.root/requestToken", filled(512*kb, `{"capability":[`, `{}`, `]}`), "400"},
		{"/keys/demo.root/requestToken", sized(512*kb+1, `{"capability":"`, `"}`), "413"},
		{"pusher:/events", sized(message, `{"name":"e","channel":"a","data":"`, `"}`), "200"},
		{"pusher:/events", sized(message+50, `{"name":"e","channel":"a","data":"`, `"}`), "413"},
		{"pusher:/events", filled(frame, `{"name":"e","data":"","channels":[`, `""`, `]}`), "the limit is 100"},
		{"pusher:/batch_events", filled(frame, `{"batch":[`, `{}`, `]}`), "the limit is 100"},
		{"pusher:/batch_events", sized(frame+1, `{"batch":"`, `"}`), "413"},
		{"/api/publish", sized(message, `{"channel":"a","data":"`, `"}`), "offset"},
		{"/api/publish", sized(16*mb, `{"channel":"a","data":"`, `"}`), "limit exceeded"},
		{"/api/broadcast", filled(16*mb, `{"data":1,"channels":[`, `""`, `]}`), "limit exceeded"},
		{"/api/batch", filled(16*mb, `{"commands":[`, `{}`, `]}`), "more than 100000 commands"},
		{"/api/batch", filled(300_000, `{"commands":[`, `{}`, `]}`), "not found"},
		{"/api/batch", filled(4500, `{"commands":[`, history, `]}`), "the replies are larger than 16 MiB"},
		{"/api/batch", filled(4500, `{"parallel":true,"commands":[`, history, `]}`), `"error"`},
		{"/api", strings.Repeat("{}\n", 5*mb), "more than 100000 commands"},
		{"/connection/http_stream", sized(64*kb+1, `{"id":1,"connect":{"name":"`, `"}}`), "413"},
	} {
		check(fmt.Sprintf("POST %s %.40s (%d bytes)", c.path, c.body, len(c.body)), post(c.path, c.body), c.want)
	}
	const ably, pusher, centrifugo = "/?format=json&v=2&key=demo.root:geheim", "/app/k?protocol=7", "/connection/websocket"
	const attach, connect = `{"action":10,"channel":"b"}`, `{"id":1,"connect":{}}`
	for _, c := range []struct{ path, hello, frame, want string }{
		{ably, "", sized(message, `{"action":15,"channel":"b","msgSerial":0,"messages":[{"data":"`, `"}]}`), `"action":1,`},
		{ably, "", sized(frame+1, `{"action":15,"channel":"`, `"}`), "40009"},
		{ably, "", filled(frame, `{"action":15,"channel":"b","msgSerial":0,"messages":[`, `{}`, `]}`), "40034"},
		{ably, attach, filled(frame, `{"action":14,"channel":"b","msgSerial":0,"presence":[`, `{}`, `]}`), "40034"},
		{ably, attach, filled(frame, `{"action":21,"channel":"b","msgSerial":0,"annotations":[`, `{}`, `]}`), `"error"`},
		{ably, "", filled(frame, `{"action":10,"channel":"b","params":{`, `"a":""`, `}}`), `"action":11`},
		{ably, "", sized(frame, `{"action":17,"auth":{"accessToken":"`, `"}}`), `"error"`},
		{pusher, "", sized(frame+1, `{"event":"client-a","data":"`, `"}`), "closed with"},
		{pusher, "", filled(frame, `{"event":"pusher:subscribe","data":{"channel":"b","other":[`, `{}`, `]}}`), "subscription_succeeded"},
		{pusher, "", filled(frame, `{"event":"client-a","channel":"b","data":[`, `{}`, `]}`), "pusher:error"},
		{centrifugo, connect, sized(64*kb+1, `{"id":2,"publish":{"channel":"b","data":"`, `"}}`), "closed with 1009"},
		{centrifugo, connect, `{"id":2,` + history[1:], `"offset":100`},
	} {
		check(fmt.Sprintf("%s %.60s (%d bytes)", c.path, c.frame, len(c.frame)), send(c.path, c.hello, c.frame, c.want), c.want)
	}

	var together sync.WaitGroup
	large := filled(16*mb, `{"commands":[`, `{}`, `]}`)
	largeFrame := filled(frame, `{"action":15,"channel":"b","msgSerial":0,"messages":[`, `{}`, `]}`)
	for range 12 {
		together.Go(func() { post("/api/batch", large) })
		together.Go(func() { send(ably, "", largeFrame, "40034") })
		together.Go(func() { post("/api/batch", filled(4500, `{"commands":[`, history, `]}`)) })
	}
	together.Wait()
	check("after many large requests at once", post("/channels/a/messages", `{"data":"x"}`), "201")
	t.Logf("the node has used %d MiB", p.peak(t)>>20)
}
