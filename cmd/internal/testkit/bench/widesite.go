package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/process"
)

// site is one server of the wide benchmark, with an input of size n.
type site struct {
	ctx            context.Context
	program        program
	bin, libraries string
	n              int
	large          bool

	server          *broker
	node            *process.Node // nil for Centrifugo
	dir             string        // of the node
	addr, adminAddr string
	api, admin      *caller   // Centrifugo has no admin listener
	target          string    // URL that receives the deliveries of rules
	delivered       *arrivals // the payloads that it has received
	cleanups        []func()

	shared   operation // from a group's fill, for a row that changes the group's input
	restarts restarts
	ownClock func() (time.Duration, error) // set by a row that replaces the server's process
}

// cpu reads the clock by which rows are measured.
func (s *site) cpu() (time.Duration, error) {
	if s.ownClock != nil {
		return s.ownClock()
	}
	return s.server.cpu()
}

func (s *site) String() string { return fmt.Sprintf("%s with an input of %d", s.bin, s.n) }

const (
	revocableKey = "demo.revocable:secret"
	tokenSecret  = "secret-of-centrifugo-tokens-0123456789"
)

// wideConfig has the default settings, except for what the rows need. Its arguments are two keys, and the settings of two dialects.
const wideConfig = `apps:
- id: demo
  keys: [{key: %q, capability: {"[*]*": ["*"]}}, {key: %q, capability: {"[*]*": ["*"]}, revocable_tokens: true}]
  namespaces: [{id: stored, mutable_messages: true, persist: 24h}, {id: mutable, mutable_messages: true}]
  pusher: %s
  centrifugo: %s
state_events: {vacated_delay: 0s, loss_grace: 0s}
channels: {presence_members: 20000, retention: 10m}
outbound: {allow_private: [127.0.0.1]}
log: {level: warn}
`

func wideCentrifugoApp() object {
	return object{
		"client":   object{"token": object{"hmac_secret_key": tokenSecret}},
		"http_api": object{"key": centrifugoAPIKey},
		"uni_sse":  object{"enabled": true},
		"channel": object{"namespaces": []object{
			{"name": "bench", "allow_subscribe_for_client": true, "history_size": 10_000, "history_ttl": "600s", "force_recovery": true},
			{"name": "room", "allow_subscribe_for_client": true, "presence": true, "allow_presence_for_client": true},
		}},
	}
}

// start starts the server and fills it. The caller closes the site, also after an error.
func (s *site) start(dir string, fill func(*site) error) (err error) {
	if s.program == peerProgram {
		err = s.startPeer(dir)
	} else {
		err = s.startNode(dir)
	}
	s.api, s.admin = s.newCaller(s.addr), s.newCaller(s.adminAddr)
	if err == nil && fill != nil {
		err = fill(s)
	}
	if err == nil {
		err = s.settle()
	}
	if err != nil {
		return fmt.Errorf("%v: %w", s, err)
	}
	return nil
}

// settle waits up to 20 seconds for the server to become idle. Otherwise the first row would pay for work that the input has left behind.
func (s *site) settle() error {
	const interval, idleMicros = time.Second, 30_000
	for range 20 {
		used, err := s.server.during(1, func() error { return sleep(s.ctx, interval) })
		if err != nil || used < idleMicros {
			return err
		}
	}
	return nil
}

func (s *site) startPeer(dir string) (err error) {
	s.server, err = startCentrifugo(s.ctx, s.bin, "", dir, 1, wideCentrifugoApp())
	if err != nil {
		return err
	}
	s.onClose(s.server.stop)
	s.addr = s.server.addrs[0]
	return nil
}

func (s *site) startNode(dir string) error {
	s.delivered = newArrivals()
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the rule repeats a broken request
		s.delivered.count(body)
		if r.URL.Path == rejectingPath && bytes.Contains(body, []byte(payload)) {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
		io.WriteString(w, `{"action":"accept"}`)
	}))
	s.onClose(target.Close)
	s.target = target.URL

	dir, err := os.MkdirTemp(dir, "innkeeper-bench-")
	if err != nil {
		return err
	}
	c := &cluster{bin: s.bin, dir: dir}
	s.dir = dir
	s.onClose(c.stop)
	c.nodes, err = process.Local(dir, 1, func(int) string { return "127.0.0.1" })
	if err != nil {
		return err
	}
	pusher := encodeJSON(object{"app_id": pusherApp.ID, "key": pusherApp.Key, "secret": pusherApp.Secret})
	if err := process.Configure(c.nodes, fmt.Sprintf(wideConfig, key, revocableKey, pusher, encodeJSON(wideCentrifugoApp()))); err != nil {
		return err
	}
	node := c.nodes[0]
	s.node = node
	if err := node.Start(s.bin); err != nil {
		return err
	}
	s.server, s.addr, s.adminAddr = &broker{servers: []*process.Process{node.Process()}}, node.Client, node.Admin
	if err := c.awaitReady(s.ctx); err != nil {
		return err
	}
	return sleep(s.ctx, 5*time.Second) // a new cluster adopts its feature level
}

func (s *site) onClose(cleanup func()) { s.cleanups = append(s.cleanups, cleanup) }

// releaseTo runs the newest cleanups until keep of them are left.
func (s *site) releaseTo(keep int) {
	for _, cleanup := range slices.Backward(s.cleanups[keep:]) {
		cleanup()
	}
	s.cleanups = s.cleanups[:keep]
}

func (s *site) close() {
	if s.server != nil {
		s.server.kill()
	}
	s.releaseTo(0)
}

// caller sends one request at a time to a listener. It reconnects after a pause, because servers close idle connections.
type caller struct {
	ctx      context.Context
	addr     string
	conn     httpBackend // empty, or one connection
	lastUsed time.Time
}

func (s *site) newCaller(addr string) *caller {
	c := &caller{ctx: s.ctx, addr: addr}
	s.onClose(func() { c.conn.close() })
	return c
}

func (c *caller) exchange(request httpRequest) (err error) {
	if time.Since(c.lastUsed) > 2*time.Second {
		c.conn.close()
		c.conn, err = dialHTTP(c.ctx, []string{c.addr}, 1)
		if err != nil {
			return err
		}
	}
	c.lastUsed = time.Now()
	if err := c.conn[0].SetDeadline(c.lastUsed.Add(time.Minute)); err != nil {
		return err
	}
	return c.conn[0].exchange(request)
}

// response is the body of the last successful exchange.
func (c *caller) response() []byte { return c.conn[0].body.Bytes() }

// sendAll sends n requests, several at a time.
func (s *site) sendAll(addr string, n int, request func(i int) httpRequest) error {
	conns, err := dialHTTP(s.ctx, []string{addr}, 32)
	if err != nil {
		return err
	}
	defer conns.close()
	return conns.send(s.ctx, listOf(n, request), 1)
}

func listOf[T any](n int, item func(i int) T) []T {
	list := make([]T, n)
	for i := range list {
		list[i] = item(i)
	}
	return list
}

// client opens a WebSocket of Ably's protocol, and attaches it to some channels.
func (s *site) client(onMessage func([]byte), channels ...string) (*load.Client, error) {
	c, err := connect(s.ctx, s.addr, 16<<10, onMessage)
	if err != nil {
		return nil, err
	}
	s.onClose(c.Close)
	for _, channel := range channels {
		if err := c.Attach(s.ctx, channel); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// user opens a WebSocket of Centrifugo's protocol.
func (s *site) user(name string, onMessage func([]byte)) (speaker, error) {
	return connectCentrifugoWith(s.ctx, s.addr, object{"token": userToken(name)}, onMessage)
}

func userToken(name string) string {
	return signJWT("", tokenSecret, object{"sub": name, "info": object{"name": name, "color": "teal"}})
}

// users connects n users of Centrifugo's protocol, who each subscribe to some channels.
func (s *site) users(n int, channels func(i int) []string, onMessage func([]byte)) error {
	users := make(crowd, n)
	s.onClose(users.close)
	return load.InParallel(s.ctx, n, func(ctx context.Context, i int) (err error) {
		users[i], err = s.user(fmt.Sprint("user-", i), onMessage)
		if err != nil {
			return err
		}
		for _, channel := range channels(i) {
			if err := users[i].Attach(ctx, channel); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *site) addRule(rule object) error {
	return s.admin.exchange(adminRequest(http.MethodPost, "/v1/apps/demo/rules", rule))
}

// command runs the program that is measured as a client of the node.
func (s *site) command(input string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(s.ctx, s.bin, args...)
	cmd.Env = []string{"INNKEEPER_URL=http://" + s.addr, "INNKEEPER_KEY=" + key, "INNKEEPER_ADMIN=http://" + s.adminAddr}
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%v: %w: %.300s", args, err, out)
	}
	return out, nil
}

// profile repeats an operation while the node writes a CPU profile.
func (s *site) profile(op operation, file string) error {
	done := make(chan error, 1)
	go func() {
		content, err := callNode(s.ctx, http.MethodGet, s.adminAddr+"/debug/pprof/profile?seconds=4", "")
		if err == nil {
			err = os.WriteFile(file, []byte(content), 0o600)
		}
		done <- err
	}()
	for len(done) == 0 {
		if _, err := op(); err != nil {
			<-done
			return err
		}
	}
	return <-done
}

// arrivals counts the payloads that subscribers or a target have received.
type arrivals struct {
	received atomic.Int64
	changed  chan struct{}
}

func newArrivals() *arrivals { return &arrivals{changed: make(chan struct{}, 1)} }

func (a *arrivals) count(data []byte) { a.add(bytes.Count(data, []byte(payload))) }

// counting is count for another text than the payload.
func (a *arrivals) counting(text string) func([]byte) {
	return func(data []byte) { a.add(bytes.Count(data, []byte(text))) }
}

func (a *arrivals) add(n int) {
	a.received.Add(int64(n))
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

// take waits for n more payloads.
func (a *arrivals) take(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for a.received.Load() < int64(n) {
		select {
		case <-a.changed:
		case <-ctx.Done():
			return fmt.Errorf("only %d of %d messages arrived: %w", a.received.Load(), n, context.Cause(ctx))
		}
	}
	a.received.Add(int64(-n))
	return nil
}

func signJWT(keyName, secret string, claims object) string {
	claims["iat"], claims["exp"] = time.Now().Unix(), time.Now().Add(50*time.Minute).Unix()
	header := object{"alg": "HS256", "typ": "JWT"}
	if keyName != "" {
		header["kid"] = keyName
	}
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(encodeJSON(header))) + "." + encode([]byte(encodeJSON(claims)))
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}

var firstSerial = regexp.MustCompile(`"serials?":\[?"([^"]+)"`)

// create publishes a message with a request, and returns its serial.
func (s *site) create(request httpRequest) (string, error) {
	if err := s.api.exchange(request); err != nil {
		return "", err
	}
	match := firstSerial.FindSubmatch(s.api.response())
	if match == nil {
		return "", fmt.Errorf("no serial in %.300s", s.api.response())
	}
	return string(match[1]), nil
}
