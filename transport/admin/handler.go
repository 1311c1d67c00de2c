package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/channel/frame"
)

// Config is what to show. All functions may be called from many goroutines at once.
type Config struct {
	Version string           // of the program
	Ready   func() Readiness // for /readyz
	Cluster func() any       // for /cluster: members, partitions, leader, epochs; anything that marshals to JSON
	// Health returns the same with the field health, for /cluster?health=true. Nil: the parameter is ignored.
	Health func(context.Context) any
	// Rules returns the body of /rules, and the cursor of the next page.
	Rules func(context.Context, RulesQuery) (body any, next string)
	Stale func() string // why what the node has of the log may be old; "" while it is not; nil: it never is
	// List returns up to limit open channels behind after, in order, of one app or (app "") of all, and where to go on
	// (nil: that was all). It fails rather than leave out a partition.
	List func(ctx context.Context, app string, after frame.Position, prefix string, limit int) ([]frame.Listed, *frame.Position, error)
	// Occupied reports whether a channel is occupied, and HasApp whether an app exists. Both may be nil.
	Occupied func(app, channel string) bool
	HasApp   func(app string) bool
	// Replay has a rule send again all events from seq from on. An *Elsewhere sends the client to the leader.
	Replay func(ctx context.Context, app, rule string, from uint64) error
	Operations
	Relay       *Relay                     // nil: the parameter node is ignored
	Connections *Connections               // nil: not served
	Stored      *Stored                    // nil: not served
	Beside      []Endpoint                 // what else the listener serves, for GET /
	Gatherer    prometheus.Gatherer        // for /metrics
	Active      func() prometheus.Gatherer // for /metrics?apps=active
	Logger      *slog.Logger               // nil discards
}

// Endpoint is a line of the answer to GET /.
type Endpoint struct {
	Path   string `json:"path"`
	Is     string `json:"is"`
	Method string `json:"method,omitempty"` // "" is GET
}

// endpoints is what this handler serves.
var endpoints = []Endpoint{
	{Path: "/healthz", Is: "liveness: 200 while the process is running"},
	{Path: "/readyz", Is: "readiness: 200 if this node can serve clients, otherwise 503 with the reasons"},
	{Path: "/metrics", Is: "metrics for Prometheus; parameter apps: active omits idle, healthy customers"},
	{Path: "/cluster", Is: "members, partitions, leader and epochs as this node knows them; parameter health: true adds the status and the problems of the whole cluster"},
	{Path: "/channels", Is: "open channels of the cluster; parameters app, prefix, contains, occupied (true or false), sort (subscribers, messages, bytes, name, …), limit, cursor"},
	{Path: "/rules", Is: "rules with their lag and their last error; parameters app, unhealthy, search, limit, after"},
	{Path: "/backup", Is: "a backup of the cluster; parameter consistency: leader (default) or stale"},
	{Path: "/cluster/repartition", Is: "the total and open partition counts"},
	{Path: "/cluster/repartition", Is: "change the number of partitions; parameter partitions", Method: "POST"},
	{Path: "/cluster/leader/transfer", Is: "transfer leadership to another node", Method: "POST"},
	{Path: "/cluster/drain", Is: "hand over the partitions and clients of this node, and stop it", Method: "POST"},
	{Path: "/cluster/members/{node}/drain", Is: "hand over the partitions and clients of a node, and stop it", Method: "POST"},
	{Path: "/cluster/members/{node}/remove", Is: "remove a dead node; parameter force: true if it appears to be running", Method: "POST"},
	{Path: "/backup/messages", Is: "a backup of stored messages"},
	{Path: "/backup/schedule", Is: "report scheduled backups; parameters every (0 ends the schedule) and age of the newest backup", Method: "POST"},
	{Path: "/backup/accept-loss", Is: "give up the usage files of which no node has an intact copy", Method: "POST"},
	{Path: "/messages", Is: "the size of the stored messages on this node; parameters app, largest, channels, search, limit, after"},
	{Path: "/messages/delete", Is: "permanently delete messages on all nodes; parameters app, channel, client_id", Method: "POST"},
	{Path: "/messages/deletions", Is: "message deletions, and the nodes that have not yet erased them; parameters app, limit, after"},
	{Path: "/messages/accept-loss", Is: "discard this node's damaged messages of which no copy is reachable", Method: "POST"},
	{Path: "/connections", Is: "clients connected to this node, those that read slowest first; parameters app, client_id, contains, limit, node"},
	{Path: "/connections/{id}/end", Is: "end a connection to this node; parameter reconnect: true lets the client reconnect immediately", Method: "POST"},
	{Path: "/rules/{app}/{rule}/replay", Is: "replay events; parameter from: the first seq to send", Method: "POST"},
}

type handler struct {
	Config
	rank chan struct{} // capacity 1: held while all channels are looked at
}

// New returns the admin handler.
func New(c Config) http.Handler {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	h := &handler{c, make(chan struct{}, 1)}
	mux := http.NewServeMux()
	for path, get := range map[string]http.HandlerFunc{
		"/{$}":      h.index,
		"/healthz":  h.healthz,
		"/readyz":   h.readyz,
		"/cluster":  h.cluster,
		"/rules":    h.rules,
		"/channels": h.channels,
		"/backup":   h.backup,
		"/metrics":  h.metrics,
	} {
		mux.HandleFunc(path, only(get, http.MethodGet, http.MethodHead))
	}
	mux.HandleFunc("/rules/{app}/{rule}/replay", only(h.replay, http.MethodPost))
	mux.HandleFunc("/cluster/repartition", only(h.repartition, http.MethodGet, http.MethodHead, http.MethodPost))
	mux.HandleFunc("/cluster/leader/transfer", only(h.transfer, http.MethodPost))
	mux.HandleFunc("/cluster/drain", only(h.drain, http.MethodPost))
	mux.HandleFunc("/backup/accept-loss", only(h.acceptUsageLoss, http.MethodPost))
	mux.HandleFunc("/backup/schedule", only(h.recordSchedule, http.MethodPost))
	mux.HandleFunc("/cluster/members/{node}/drain", only(h.drain, http.MethodPost))
	mux.HandleFunc("/cluster/members/{node}/remove", only(h.remove, http.MethodPost))
	if c.Stored != nil {
		mux.HandleFunc(c.Relay.route("/messages", only(h.stored, http.MethodGet, http.MethodHead)))
		mux.HandleFunc("/backup/messages", only(h.backupStored, http.MethodGet, http.MethodHead))
		mux.HandleFunc("/messages/delete", only(h.deleteStored, http.MethodPost))
		mux.HandleFunc("/messages/deletions", only(h.deletions, http.MethodGet, http.MethodHead))
		mux.HandleFunc("/messages/accept-loss", only(h.acceptLoss, http.MethodPost))
	}
	if c.Connections != nil {
		mux.HandleFunc(c.Relay.route("/connections", only(h.connections, http.MethodGet, http.MethodHead)))
		mux.HandleFunc(c.Relay.route("/connections/{id}/end", only(h.endConnection, http.MethodPost)))
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		refuse(w, http.StatusNotFound, "%s was not found; GET / lists the routes", r.URL.Path)
	})
	// Credentials may not be asked for: a page in the browser of somebody who can reach this must not be able to change things.
	guard := http.NewCrossOriginProtection()
	guard.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refuse(w, http.StatusForbidden, "cross-origin requests that change state are not allowed")
	}))
	return guard.Handler(mux)
}

// only refuses other methods.
func only(next http.HandlerFunc, methods ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !slices.Contains(methods, r.Method) {
			w.Header().Set("Allow", strings.Join(methods, ", "))
			refuse(w, http.StatusMethodNotAllowed, "method %s is not allowed on %s; use %s", r.Method, r.URL.Path, methods[0])
			return
		}
		next(w, r)
	}
}

func (h *handler) index(w http.ResponseWriter, _ *http.Request) {
	respond(w, http.StatusOK, map[string]any{"innkeeper": h.Version, "endpoints": append(slices.Clip(endpoints), h.Beside...)})
}

// cluster asks other nodes only if the request wants the health.
func (h *handler) cluster(w http.ResponseWriter, r *http.Request) {
	text := r.URL.Query().Get("health")
	switch wanted, err := strconv.ParseBool(text); {
	case err != nil && text != "":
		refuse(w, http.StatusBadRequest, "parameter health is %.40q; it must be true or false", text)
	case wanted && h.Health != nil:
		respond(w, http.StatusOK, h.Health(r.Context()))
	default:
		respond(w, http.StatusOK, h.Cluster())
	}
}

func (h *handler) healthz(w http.ResponseWriter, _ *http.Request) {
	respond(w, http.StatusOK, map[string]any{"alive": true})
}

// respond writes v as indented JSON.
func respond(w http.ResponseWriter, status int, v any) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if err := enc.Encode(v); err != nil {
		status = http.StatusInternalServerError
		b.Reset()
		enc.Encode(failure(status, fmt.Sprintf("cannot encode the response: %v", err)))
	}
	respondText(w, status, b.Bytes())
}

// respondText writes a reply that is JSON already.
func respondText(w http.ResponseWriter, status int, text []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	w.Write(text)
}

// refuse writes an error.
func refuse(w http.ResponseWriter, status int, format string, args ...any) {
	respond(w, status, failure(status, fmt.Sprintf(format, args...)))
}

// warn logs why a request fails, unless its client has gone: a page aborts what it no longer needs.
func warn(log *slog.Logger, r *http.Request, text string, err error) {
	if r.Context().Err() == nil {
		log.Warn(text, "err", err)
	}
}

func failure(status int, message string) any {
	type info struct {
		Message    string `json:"message"`
		StatusCode int    `json:"statusCode"`
	}
	return map[string]info{"error": {message, status}}
}
