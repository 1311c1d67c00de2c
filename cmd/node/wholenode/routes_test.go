package wholenode

import (
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/centrifugo/api"
	"innkeeper/transport/limits/resources"
	"innkeeper/transport/pusher/httpapi"
)

// uncheckedRoutes has the reason for each route whose response does not depend on the credentials of its request.
var uncheckedRoutes = map[string]string{
	"client GET /time": "public", "client GET /innkeeper/ready": "public",
	"client GET /account/":                 "a static page",
	"client POST /keys/{key}/requestToken": "its credentials are in its body, and the token ends with its key",

	"client GET /sse": "a connection", "client GET /event-stream": "a connection", "client GET /comet/connect": "a connection",
	"client GET /comet/{connectionKey}/recv": "a connection", "client POST /comet/{connectionKey}/send": "a connection",
	"client GET /jobs/stream":                 "a connection",
	"client GET /comet/{connectionKey}/close": "a connection", "client GET /comet/{connectionKey}/disconnect": "a connection",

	"admin GET /healthz": "public", "admin GET /readyz": "public", "admin GET /dashboard/": "public",
	"admin GET /session": "signing in", "admin POST /session": "signing in", "admin DELETE /session": "signing in",
	"admin GET /sign-on": "signing in", "admin GET /signed-on": "signing in",
	"admin POST /sign-in-tickets": "the ticket ends with its token",
}

// walkedRoute is one request for an entry of a route table.
type walkedRoute struct {
	name, method, url string
	credentials       string // a query string, or a header as "name: value"
	// acknowledges is set if the response only reports a change, so that it is sent even after the credentials have ended.
	acknowledges bool
	// disrupts is set if the route changes the cluster without reading a body, so that it is only called without credentials.
	disrupts bool
}

// walkBody is valid for no route, so the walk changes nothing. Refusals are checked like any other response, because they can quote data.
const walkBody = "[1]"

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// describedRoutes returns the routes of an OpenAPI document. Other tests compare those documents with the node.
func describedRoutes(t *testing.T, listener, file, base string, values map[string]string) (routes []walkedRoute) {
	var document struct{ Paths map[string]map[string]any }
	text, err := os.ReadFile("../../../" + file)
	if err == nil {
		err = yaml.Unmarshal(text, &document)
	}
	if err != nil || len(document.Paths) == 0 {
		t.Fatalf("%s has no routes: %v", file, err)
	}
	for _, path := range slices.Sorted(maps.Keys(document.Paths)) {
		target := pathParameter.ReplaceAllStringFunc(path, func(name string) string {
			if value, ok := values[name]; ok {
				return value
			}
			return "x"
		})
		for _, method := range slices.Sorted(maps.Keys(document.Paths[path])) {
			if method = strings.ToUpper(method); method != "PARAMETERS" {
				name := listener + " " + method + " " + path
				routes = append(routes, walkedRoute{name: name, method: method, url: base + target, acknowledges: method != "GET"})
			}
		}
	}
	return routes
}

func clientRoutes(a *nodetest.App) []walkedRoute {
	keyName, _, _ := strings.Cut(a.Key, ":")
	values := map[string]string{"{key}": keyName, "{serial}": "01726585978590-001@abcdefghij:000"}
	routes := describedRoutes(a.T, "client", "docs/reference/client-api.yaml", a.URL(""), values)
	for i := range routes {
		r := &routes[i]
		r.credentials = a.AblyQuery(nodetest.User{WithKey: true})
		r.acknowledges = r.acknowledges && !strings.Contains(r.name, "/worker-groups") // their requests can be repeated
	}
	for method, path := range httpapi.Routes("presence-a") {
		path, body := "/apps/1/"+path, ""
		if method == "POST" {
			body = walkBody
		}
		routes = append(routes, walkedRoute{
			name: "pusher " + method + " " + path, method: method, url: a.URL(path), acknowledges: method == "POST",
			credentials: a.Pusher().SignedQuery(method, path, nil, body),
		})
	}
	for _, name := range append(api.MethodNames(), "batch", "") { // with walkBody, none of them changes anything
		routes = append(routes, walkedRoute{name: "centrifugo " + name, method: "POST", url: a.URL("/" + a.ID + "/api/" + name), credentials: "X-API-Key: " + a.Secret})
	}
	return routes
}

func adminRoutes(t *testing.T, token string) []walkedRoute {
	base := "http://" + nodetest.NodeIP(0) + nodetest.AdminPort
	routes := describedRoutes(t, "admin", "docs/reference/admin-api.yaml", base, map[string]string{"{path}": "time"})
	for i := range routes {
		routes[i].disrupts = routes[i].method != "GET"
	}
	routes = append(routes, describedRoutes(t, "control", "transport/control/openapi.json", base+"/v1", nil)...)
	for i := range routes {
		routes[i].credentials = "Authorization: Bearer " + token
	}
	return routes
}

// walkedRequest is a request that waits until it is resumed, either in the middle of its body or before its response.
type walkedRequest struct {
	walkedRoute
	slowBody  bool
	resume    chan struct{}
	responded chan struct{} // closed when the response has reached the exchange
	once      sync.Once
	status    chan int // 0 if the request failed
}

// walker makes any route wait.
type walker struct {
	*nodetest.App
	requests sync.Map // by the header X-Walk
}

func (w *walker) beforeResponse(r *http.Request) {
	if found, ok := w.requests.Load(r.Header.Get("X-Walk")); ok {
		q := found.(*walkedRequest)
		if q.once.Do(func() { close(q.responded) }); !q.slowBody {
			<-q.resume
		}
	}
}

func (w *walker) options(configure func(*config.Config)) nodetest.Options {
	return nodetest.Options{Configure: configure, Tune: func(_ int, o *node.Options) {
		o.Resources, _ = resources.Simulated(1<<30, 0)
		o.Resources.BeforeResponse = w.beforeResponse
	}}
}

type pausedReader struct{ resume <-chan struct{} }

func (p pausedReader) Read([]byte) (int, error) {
	<-p.resume
	return 0, io.EOF
}

func (w *walker) start(route walkedRoute, slowBody bool, resume chan struct{}) *walkedRequest {
	q := &walkedRequest{walkedRoute: route, slowBody: slowBody, resume: resume, responded: make(chan struct{}), status: make(chan int, 1)}
	r, err := http.NewRequestWithContext(w.Context, route.method, route.url, nil)
	w.Must(err)
	if route.method != "GET" {
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(walkBody)), int64(len(walkBody))
	}
	if slowBody {
		r.Body = io.NopCloser(io.MultiReader(pausedReader{resume}, r.Body))
	}
	if name, value, isHeader := strings.Cut(route.credentials, ": "); isHeader {
		r.Header.Set(name, value)
	} else {
		r.URL.RawQuery = route.credentials
	}
	r.Header.Set("X-Walk", q.String())
	w.requests.Store(q.String(), q)
	go func() {
		response, err := w.HTTP.Do(r)
		if err != nil {
			q.status <- 0
			return
		}
		response.Body.Close()
		q.status <- response.StatusCode
	}()
	time.Sleep(20 * time.Millisecond) // for the limits on one address
	return q
}

func (q *walkedRequest) String() string {
	if q.slowBody {
		return q.name + " with a slow body"
	}
	return q.name + " with a late response"
}

func (q *walkedRequest) hasResponded() bool {
	select {
	case <-q.responded:
		return true
	default:
		return false
	}
}

// wait makes all routes wait during change, and returns the statuses of those that did.
func (w *walker) wait(routes []walkedRoute, change func()) map[string]int {
	var requests, waiting []*walkedRequest
	resume := make(chan struct{})
	for _, route := range routes {
		if route.method != "GET" && !route.disrupts {
			requests = append(requests, w.start(route, true, resume))
		}
		if !route.acknowledges {
			requests = append(requests, w.start(route, false, resume))
		}
	}
	time.Sleep(time.Second)
	for _, q := range requests {
		if !q.slowBody || !q.hasResponded() { // otherwise, the route reads no body
			waiting = append(waiting, q)
		}
	}
	change()
	close(resume)
	statuses := map[string]int{}
	for _, q := range requests {
		if status := <-q.status; slices.Contains(waiting, q) {
			statuses[q.String()] = status
		}
		if !q.hasResponded() {
			w.T.Errorf("%v does not pass through an exchange, so nothing checks or charges it", q)
		}
	}
	return statuses
}

// walk checks that each route needs credentials, and is refused if revoke ends them while it waits.
func (w *walker) walk(routes []walkedRoute, revoke func()) {
	routes = slices.DeleteFunc(routes, func(r walkedRoute) bool { return uncheckedRoutes[r.name] != "" })
	resumed := make(chan struct{})
	close(resumed)
	for _, route := range routes {
		route.credentials = ""
		if status := <-w.start(route, false, resumed).status; status != http.StatusUnauthorized {
			w.T.Errorf("%s without credentials: status %d, want 401", route.name, status)
		}
	}
	for request, status := range w.wait(routes, func() {}) {
		if status == 0 || status == http.StatusUnauthorized || status >= 500 {
			w.T.Errorf("%s and valid credentials: status %d", request, status)
		}
	}
	statuses := w.wait(routes, revoke)
	for request, status := range statuses {
		if status != http.StatusUnauthorized {
			w.T.Errorf("%s outlives its credentials: status %d, want 401", request, status)
		}
	}
	w.T.Logf("%d routes, %d waiting requests", len(routes), len(statuses))
}

// The next app has the same Pusher and Centrifugo secrets, so only its incarnation differs.
func TestEveryClientRouteIsChecked(t *testing.T) {
	w := &walker{}
	nodetest.Run(t, w.options(nil), func(c *nodetest.Cluster) {
		w.App = c.App().CreateWithAllDialects()
		routes, token := clientRoutes(w.App), billedApp{w.App}.token("default")
		for i, r := range routes {
			if strings.Contains(r.name, " /account/") {
				routes[i].credentials = "Authorization: Bearer " + token.Token
			}
		}
		w.walk(routes, func() {
			billedApp{w.App}.control("DELETE", "/accounts/default/tokens/"+token.ID, "")
			w.Change("DELETE", "", "")
			w.CreateWithAllDialects()
		})
	})
}

func TestEveryAdminRouteIsChecked(t *testing.T) {
	const token = "the-first-admin-token-of-this-test"
	withToken := func(token string) func(*config.Config) {
		return func(cfg *config.Config) { cfg.Admin.Tokens, cfg.Admin.Anonymous = []string{token}, "none" }
	}
	w := &walker{}
	nodetest.Run(t, w.options(withToken(token)), func(c *nodetest.Cluster) {
		w.App = c.App()
		w.walk(adminRoutes(t, token), func() {
			w.Must(c.Nodes[0].Reload(withToken(token + "-next")))
			w.Eventually("the next token works", func() error {
				_, err := w.Call("GET", "http://"+nodetest.NodeIP(0)+nodetest.AdminPort+"/v1/me", "", "Authorization", "Bearer "+token+"-next")
				return err
			})
		})
	})
}
