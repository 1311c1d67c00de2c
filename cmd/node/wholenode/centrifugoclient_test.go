package wholenode

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

// centrifugoApp is the app "demo", for tests that compare the exact frames of Centrifugo's client protocol.
// Name these tests TestCentrifugo..., so that scripts/test runs them under the race detector.
type centrifugoApp struct{ *nodetest.App }

// runCentrifugo tests one node with the given Centrifugo settings, to which it adds the token secret and the API key.
func runCentrifugo(t *testing.T, settings string, test func(centrifugoApp), rules ...config.Rule) {
	var section map[string]any
	if err := json.Unmarshal([]byte(settings), &section); err != nil {
		t.Fatal(err)
	}
	below := func(m map[string]any, key string) map[string]any {
		if m[key] == nil {
			m[key] = map[string]any{}
		}
		return m[key].(map[string]any)
	}
	below(below(section, "client"), "token")["hmac_secret_key"] = centrifugoTokenSecret
	below(section, "http_api")["key"] = "api-key"
	configure := func(c *config.Config) {
		c.Node.Centrifugo.GRPCListen = ""
		c.Apps[0].Centrifugo, c.Apps[0].Rules = section, rules
		c.Apps[0].Keys[0].Capability["*"] = []string{"publish", "subscribe", "presence", "history", "channel-metadata"}
	}
	nodetest.Run(t, nodetest.Options{Configure: configure}, func(c *nodetest.Cluster) { test(centrifugoApp{c.Demo()}) })
}

const centrifugoTokenSecret = "token-secret"

// token signs claims, which are formatted like fmt.Sprintf.
func (w centrifugoApp) token(format string, args ...any) string {
	var claims jwt.MapClaims
	w.Must(json.Unmarshal(fmt.Appendf(nil, format, args...), &claims))
	text, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(centrifugoTokenSecret))
	w.Must(err)
	return text
}

func inSeconds(n int64) int64 { return time.Now().Unix() + n }

// request sends an HTTP request to the node. headers are pairs of name and value.
func (w centrifugoApp) request(method, path, body string, headers ...string) *http.Response {
	w.T.Helper()
	response, err := w.Do(method, w.URL(path), body, headers...)
	w.Must(err)
	w.T.Cleanup(func() { response.Body.Close() })
	return response
}

func (w centrifugoApp) body(r *http.Response) string {
	w.T.Helper()
	b, err := io.ReadAll(r.Body)
	w.Must(err)
	return string(b)
}

// api calls the server API, which must succeed.
func (w centrifugoApp) api(method, format string, args ...any) string {
	w.T.Helper()
	r := w.request(http.MethodPost, "/api/"+method, fmt.Sprintf(format, args...), "X-API-Key", "api-key")
	text := w.body(r)
	if r.StatusCode != http.StatusOK || strings.Contains(text, `"error"`) {
		w.Fatalf("%s: %s %s", method, r.Status, text)
	}
	return text
}

// answer makes the backend answer a path, and returns the bodies of the requests.
func (w centrifugoApp) answer(path string, response func() string) <-chan string {
	requests := make(chan string, 100)
	w.Backend.HandleFunc(path, func(rw http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		requests <- string(b)
		io.WriteString(rw, response())
	})
	return requests
}

// centrifugoClient is a connection in JSON. A close appears among its messages as {"close":CODE}.
type centrifugoClient struct {
	centrifugoApp
	session *nodetest.Session
	id      string
	epoch   string // the latest that the client has seen
}

func (w centrifugoApp) dial(path string) *centrifugoClient { return w.dialWith(path, true) }

func (w centrifugoApp) dialWith(path string, pong bool) *centrifugoClient {
	w.T.Helper()
	session, err := w.Dial(path, !pong)
	w.Must(err)
	return &centrifugoClient{centrifugoApp: w, session: session}
}

// stream reads the messages of an HTTP response. Its end appears as {"close":0}.
func (w centrifugoApp) stream(method, path, body string) *centrifugoClient {
	w.T.Helper()
	session, err := w.Stream(method, path, body)
	w.Must(err)
	return &centrifugoClient{centrifugoApp: w, session: session}
}

// connect connects with a token that has the given claims.
func (w centrifugoApp) connect(format string, args ...any) *centrifugoClient {
	w.T.Helper()
	c := w.dial("/connection/websocket")
	c.send(`{"id":1,"connect":{"token":%q}}`, w.token(format, args...))
	c.expectText(`"connect":`)
	return c
}

func (c *centrifugoClient) send(format string, args ...any) *centrifugoClient {
	c.T.Helper()
	c.Must(c.session.Send(fmt.Sprintf(format, args...)))
	return c
}

var (
	uuids  = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	epochs = regexp.MustCompile(`"epoch":"([^"]+)"`)
	noise  = regexp.MustCompile(`"version":"[^"]*",`)
)

func (c *centrifugoClient) next() string {
	c.T.Helper()
	select {
	case m, open := <-c.session.Messages:
		if !open {
			c.Fatalf("the connection has ended")
		}
		if strings.HasPrefix(m, nodetest.EndPrefix) {
			return fmt.Sprintf(`{"close":%d}`, c.session.CloseCode)
		}
		m = strings.TrimPrefix(m, "data: ") // of server-sent events
		if c.id == "" {
			c.id = uuids.FindString(m)
		}
		if match := epochs.FindStringSubmatch(m); match != nil {
			c.epoch = match[1]
		}
		return m
	case <-time.After(nodetest.Patience):
		c.Fatalf("no message arrived")
		return ""
	}
}

// canonical decodes a message, with client IDs replaced by ID and epochs by E.
func canonical(text string) (value any) {
	text = noise.ReplaceAllString(epochs.ReplaceAllString(uuids.ReplaceAllString(text, "ID"), `"epoch":"E"`), "")
	if json.Unmarshal([]byte(text), &value) != nil {
		return text
	}
	return value
}

// expect compares the next messages with want, in any order.
func (c *centrifugoClient) expect(want ...string) *centrifugoClient {
	c.T.Helper()
next:
	for len(want) > 0 {
		got := c.next()
		for i := range want {
			if reflect.DeepEqual(canonical(got), canonical(want[i])) {
				want = append(want[:i:i], want[i+1:]...)
				continue next
			}
		}
		c.Fatalf("\n got %s\nwant %s", got, strings.Join(want, "\n  or "))
	}
	return c
}

func (c *centrifugoClient) expectText(parts ...string) string {
	c.T.Helper()
	got := c.next()
	c.Expect(got, parts...)
	return got
}

// call sends a command and expects a result. Both are the JSON values below the method's name.
func (c *centrifugoClient) call(method, request, result string) *centrifugoClient {
	c.T.Helper()
	return c.send(`{"id":7,%q:%s}`, method, request).expect(fmt.Sprintf(`{"id":7,%q:%s}`, method, result))
}

// refused sends a command and expects an error reply, or for codes from 3000 up a close.
func (c *centrifugoClient) refused(method, request string, code int) {
	c.T.Helper()
	if c.send(`{"id":7,%q:%s}`, method, request); code >= 3000 {
		c.expectClose(code)
	} else {
		c.expectText(fmt.Sprintf(`{"id":7,"error":{"code":%d,`, code))
	}
}

func (c *centrifugoClient) expectClose(code int) {
	c.T.Helper()
	c.expect(fmt.Sprintf(`{"close":%d}`, code))
}

// quiet lets fake time pass, in which nothing may arrive.
func (c *centrifugoClient) quiet(d time.Duration) {
	c.T.Helper()
	select {
	case m := <-c.session.Messages:
		c.Fatalf("unexpected message %s", m)
	case <-time.After(d):
	}
}
