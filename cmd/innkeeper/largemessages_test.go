package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"innkeeper/cmd/innkeeper/internal/terminal"
	processes "innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/internal/testkit/pusherclient"
	"innkeeper/transport/centrifugo/pbstruct"
)

const ablySocket = "/?format=json&v=2&key=demo.root:geheim"

// largeNode is a node that accepts messages of 1 MiB in all protocols and transports, with clients for them. The clients return what
// they have received, or the error, as text.
type largeNode struct {
	t *testing.T
	site
	process  *process
	internal string // the address of Centrifugo's HTTP API
	grpc     *grpc.ClientConn
	large    sync.Map // the keys are the beginnings of the large inputs that were sent
}

// record notes an input in n.large if it has at least 30 KB. It abbreviates the padding.
func (n *largeNode) record(target, body string) {
	if len(target)+len(body) >= 30*kb {
		n.large.Store(fmt.Sprintf("%.200s %.100s", strings.ReplaceAll(target, repeated(kb, "x"), "x"), body), true)
	}
}

// startLargeNode starts a node. app has further keys for its app, each followed by a comma.
func startLargeNode(t *testing.T, app string, environ ...string) *largeNode {
	n := &largeNode{t: t, site: newSite(t, filepath.Join(t.TempDir(), "data"))}
	ports, err := processes.FreePorts(2)
	if err != nil {
		t.Fatal(err)
	}
	n.environ, n.internal = environ, fmt.Sprint("127.0.0.1:", ports[0])
	grpcAddress := fmt.Sprint("127.0.0.1:", ports[1])
	text, err := os.ReadFile(n.file)
	if err != nil {
		t.Fatal(err)
	}
	edit := strings.NewReplacer("capability:", "revocable_tokens: true, capability:",
		"node: {", fmt.Sprintf("node: {centrifugo: {api_listen: %q, grpc_listen: %q}, ", n.internal, grpcAddress),
		"{id: demo,", `{id: demo, limits: {messageSize: 1MB}, namespaces: [{id: stored, persist: 72h, mutable_messages: true}], `+app+`
  pusher: {app_id: "1", key: k, secret: s, public_channels: true},
  centrifugo: {http_api: {insecure: true, external: true}, grpc_api: {enabled: true, key: k}, client: {insecure: true},
    http_stream: {enabled: true}, sse: {enabled: true}, uni_sse: {enabled: true}, uni_http_stream: {enabled: true}, uni_websocket: {enabled: true},
    channel: {without_namespace: {history_size: 100, history_ttl: 5m}, namespaces: [{name: stored}]}},`)
	if err := os.WriteFile(n.file, []byte(edit.Replace(string(text))), 0o644); err != nil {
		t.Fatal(err)
	}
	n.start()
	if n.grpc, err = grpc.NewClient("passthrough:///"+grpcAddress, grpc.WithTransportCredentials(insecure.NewCredentials())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.grpc.Close() })
	return n
}

func (n *largeNode) start() {
	n.process = n.serve(n.t).ready(n.site)
	n.process.until("the app's streams", func() bool { return strings.Contains(n.request("/api/history", `{"channel":"full"}`), "epoch") })
}

// withMethod splits off the method and the space that a path may begin with. The default is POST.
func withMethod(path string) (method, rest string) {
	if method, rest, ok := strings.Cut(path, " "); ok {
		return method, rest
	}
	return http.MethodPost, path
}

// open sends a request. After the optional method, the path may begin with "admin:", "internal:" or "msgpack:".
func (n *largeNode) open(ctx context.Context, path, body string) (*http.Response, error) {
	method, path := withMethod(path)
	n.record(method+" "+path, body)
	address, contentType := n.client, "application/json"
	if after, ok := strings.CutPrefix(path, "admin:"); ok {
		address, path = n.admin, after
	} else if after, ok := strings.CutPrefix(path, "internal:"); ok {
		address, path = n.internal, after
	} else if after, ok := strings.CutPrefix(path, "msgpack:"); ok {
		contentType, path = "application/x-msgpack", after
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if address != n.admin {
		req.SetBasicAuth("demo.root", "geheim")
	}
	req.Header.Set("Content-Type", contentType)
	req.Header.Set("Accept", "application/json")
	return http.DefaultClient.Do(req)
}

// request returns the status and the body of a response. It signs a path that begins with "pusher:".
func (n *largeNode) request(path, body string) string {
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	if method, target := withMethod(path); strings.HasPrefix(target, "pusher:") {
		n.record(method+" "+target, body)
		path, query, _ := strings.Cut(strings.TrimPrefix(target, "pusher:"), "?")
		params := map[string]string{}
		if name, value, ok := strings.Cut(query, "="); ok {
			params[name] = value
		}
		status, answer, err := pusherclient.App{ID: "1", Key: "k", Secret: "s", URL: "http://" + n.client}.Call(ctx, method, path, params, body)
		return fmt.Sprint(status, " ", answer, err)
	}
	res, err := n.open(ctx, path, body)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	answer, _ := io.ReadAll(res.Body)
	return fmt.Sprint(res.StatusCode, " ", string(answer))
}

// subscribe opens a streaming response. await returns the status and the first line with which that contains want, or the last line.
func (n *largeNode) subscribe(path, body string) (await func(want string) string, cancel func()) {
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	res, err := n.open(ctx, path, body)
	if err != nil {
		return func(string) string { return err.Error() }, cancel
	}
	lines := bufio.NewReader(res.Body)
	return func(want string) (got string) {
		for got = fmt.Sprint(res.StatusCode); !strings.Contains(got, want); {
			line, err := lines.ReadString('\n')
			if strings.TrimSpace(line) != "" {
				got = fmt.Sprint(res.StatusCode, " ", line)
			}
			if err != nil {
				break
			}
		}
		return got
	}, cancel
}

// stream reads a streaming response up to want.
func (n *largeNode) stream(path, body, want string) string {
	await, cancel := n.subscribe(path, body)
	defer cancel()
	return await(want)
}

// send returns the first WebSocket message that has want, or how the connection ended.
func (n *largeNode) send(path, hello, frame, want string) string {
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	n.record(path, hello)
	n.record(path, frame)
	conn, _, err := websocket.Dial(ctx, "ws://"+n.client+path, nil)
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

// openComet returns the path of a new comet connection.
func (n *largeNode) openComet() string {
	answer := n.request("GET /comet/connect?v=2", "")
	key := regexp.MustCompile(`"connectionKey":"([^"]+)"`).FindStringSubmatch(answer)
	if key == nil {
		n.t.Errorf("opening a comet connection: %s", answer)
		return "/comet/none"
	}
	return "/comet/" + key[1]
}

// poll returns the first output of a comet connection that has want, or the response that ends it. A heartbeat can arrive at any time.
func (n *largeNode) poll(session, want string) string {
	for deadline := time.Now().Add(patience); ; {
		if got := n.request("GET "+session+"/recv", ""); strings.Contains(got, want) || !strings.HasPrefix(got, "200 ") || time.Now().After(deadline) {
			return got
		}
	}
}

// call calls a method of Centrifugo's gRPC API, and returns the status and the encoded response.
func (n *largeNode) call(method, request string, options ...grpc.CallOption) string {
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(n.t.Context(), "authorization", "apikey k"), patience)
	defer cancel()
	n.record("gRPC "+method, request)
	var response pbstruct.Raw
	err := n.grpc.Invoke(ctx, "/centrifugal.centrifugo.api.CentrifugoApi/"+method, new(pbstruct.Raw(request)), &response,
		append(options, grpc.ForceCodec(pbstruct.Codec{}), grpc.MaxCallRecvMsgSize(32*mb), grpc.WaitForReady(true))...)
	return fmt.Sprint(status.Code(err), " ", status.Convert(err).Message(), string(response))
}

// TestLargeMessagesEndToEnd follows messages of 1 MiB through a hook to the HTTP transports and a webhook, and through a backup and an export.
func TestLargeMessagesEndToEnd(t *testing.T) {
	if processes.Raced {
		t.Skip("with the race detector, decoding 6 MB of JSON outlasts the protocols' timeouts; scripts/test runs this without it")
	}
	t.Parallel()
	var mu sync.Mutex
	var delivered strings.Builder
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path == "/events" {
			mu.Lock()
			defer mu.Unlock()
			delivered.Write(body)
			return
		}
		var request struct{ Messages json.RawMessage }
		json.Unmarshal(body, &request)
		fmt.Fprintf(w, `{"action":"accept","messages":%s}`, strings.ReplaceAll(string(request.Messages), "draft", "final"))
	}))
	defer backend.Close()
	n := startLargeNode(t, fmt.Sprintf(`rules: [{id: hook, source: channel.before_publish, target: {url: "%s/hook", timeout: 10s}},
  {id: events, source: channel.message, target: {url: "%[1]s/events"}}],`, backend.URL))
	expect := func(what, got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Fatalf("%s: got %d bytes: %.300s", what, len(got), got)
		}
	}
	const channel, path = "stored:a", "/channels/stored:a/messages"
	receivers := map[string]func(want string) string{}
	for _, c := range []struct{ path, body, ready string }{
		{"GET /sse?channels=" + channel, "", "200"},
		{"GET /event-stream?channels=" + channel, "", "200"},
		{"GET /connection/sse?cf_connect=" + url.QueryEscape(`{"id":1,"connect":{}}`+"\n"+`{"id":2,"subscribe":{"channel":"stored:a"}}`), "", `"subscribe"`},
		{"/connection/http_stream", `{"id":1,"connect":{}}` + "\n" + `{"id":2,"subscribe":{"channel":"stored:a"}}`, `"subscribe"`},
	} {
		await, cancel := n.subscribe(c.path, c.body)
		defer cancel()
		expect(c.path, await(c.ready), c.ready)
		receivers[c.path] = await
	}
	comet := n.openComet()
	expect("attaching over comet", n.request(comet+"/send", `[{"action":10,"channel":"stored:a"}]`)+n.poll(comet, `"action":11`), `"action":11`)
	receivers["comet"] = func(want string) string { return n.poll(comet, want) }

	var texts []string
	for _, c := range []struct {
		name, filler string
		publish      func(data string) string
		want         string
	}{
		{"REST", "a", func(data string) string { return n.request(path, `{"data":"`+data+`"}`) }, "201"},
		{"comet, with six bytes of JSON for each byte", `\u0001`, func(data string) string {
			return n.request(comet+"/send", `[{"action":15,"channel":"stored:a","msgSerial":0,"messages":[{"data":"`+data+`"}]}]`)
		}, "204"},
		{"gRPC", "c", func(data string) string { return n.call("Publish", field(1, channel)+field(2, `"`+data+`"`)) }, "OK"},
	} {
		text := strings.Repeat(c.filler, mb-10)
		expect("publishing over "+c.name, c.publish("draft"+text), c.want)
		texts = append(texts, "final"+text)
		for name, await := range receivers {
			expect(name+" after a publish over "+c.name, await("final"+text), "final"+text)
		}
	}
	n.process.until("the webhook has all messages", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return strings.Contains(delivered.String(), texts[2])
	})
	mu.Lock()
	events := delivered.String()
	mu.Unlock()

	dir := t.TempDir()
	backup := filepath.Join(dir, "backup")
	if code, _, errs := command("backup", backup, "--admin", n.admin); code != terminal.ExitOK {
		t.Fatalf("backup: code %d, %s", code, errs)
	}
	n.process.kill()
	if err := os.RemoveAll(n.dir); err != nil {
		t.Fatal(err)
	}
	if code, _, errs := command("restore", backup, "--replace", "--data-dir", n.dir); code != terminal.ExitOK {
		t.Fatalf("restore: code %d, %s", code, errs)
	}
	n.start()
	code, exported, errs := command("messages", "export", channel, "--url", n.client, "--key", "demo.root:geheim")
	if code != terminal.ExitOK {
		t.Fatalf("export: code %d, %s", code, errs)
	}
	for _, text := range texts {
		expect("the webhook", events, text)
		expect("the export after a restore", exported, text)
	}
	begin(t, n.reach(), strings.NewReader(exported), "messages", "import", "stored:b").done()
	expect("the history after an import", n.request("GET /channels/stored:b/messages", ""), texts[2])
}
