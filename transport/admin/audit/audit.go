package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/control"
	"innkeeper/transport/web/redact"
)

// What is kept.
const (
	Table = "audit"             // see Entry.key → Entry as JSON
	Age   = 90 * 24 * time.Hour // of the oldest entry
	// RoutineKept is how many routine entries of one node are kept. Important entries only expire.
	RoutineKept = 20_000
)

const (
	patience  = 2 * time.Second // for the write of an entry
	textMax   = 300             // bytes of a path or a message
	answerMax = 64 << 10        // bytes that are read of an answer
)

// Entry is one request that changed something, or may have.
type Entry struct {
	TimeMs  int64  `json:"time_ms"`        // Unix milliseconds, of the node
	Node    string `json:"node"`           // that took the request
	By      string `json:"by"`             // name of the token, subject of the certificate, loopback or anybody
	From    string `json:"from"`           // client address
	Change  string `json:"change"`         // method and path
	Made    string `json:"made,omitempty"` // id of what was made
	Status  int    `json:"status"`
	Problem string `json:"problem,omitempty"` // why it failed, or may have
	Number  uint64 `json:"number"`            // counts the entries of the node

	NodeName  string `json:"node_name,omitempty"` // at that time
	Important bool   `json:"important,omitempty"`
}

// Config is what a Trail is made of.
type Config struct {
	Log    tables.Log
	Node   string           // id of this node
	Stale  func() string    // why this node's copy of the log may be old; "" while it is not
	Now    func() time.Time // nil is time.Now
	Logger *slog.Logger     // nil discards

	NodeName string
	Find     func(*http.Request) control.Route // control.Table.Find
}

// Trail is the audit log as one node writes and shows it. Make one with New.
type Trail struct {
	Config
	own ownEntries
}

// New returns a Trail.
func New(c Config) *Trail {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Trail{Config: c, own: ownEntries{log: c.Log, node: c.Node, routineKept: RoutineKept}}
}

// recorded reports whether a request is one that changes something, or takes away all secrets.
func recorded(route control.Route, method string) bool {
	if method == http.MethodGet {
		return route.Has(control.AuditedRead)
	}
	return method != http.MethodHead && !route.Has(control.Unaudited)
}

// important reports whether the Change of an entry is one that routine changes must never displace, such as a backup or a deletion.
func (t *Trail) important(change string) bool {
	method, target, _ := strings.Cut(change, " ")
	r, err := http.NewRequestWithContext(context.Background(), method, target, nil)
	return err != nil || !t.Find(r).Has(control.Routine)
}

// Record returns the handler of a route, and records the requests that changed something, with the name that who gives to a client. What
// was refused has changed nothing and is left out, and so is what another node is asked to do instead.
func (t *Trail) Record(who func(*http.Request) string, route control.Route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		answer := &answer{ResponseWriter: w, status: http.StatusOK}
		if r.Method == http.MethodGet && route.Has(control.AuditedStart) {
			answer.began = func() {
				t.write(r.Context(), Entry{By: who(r), From: host(r.RemoteAddr), Change: change(r), Status: http.StatusOK})
			}
			w = answer
		}
		if !recorded(route, r.Method) {
			route.Handler(w, r)
			return
		}
		whole := false
		defer func() { // a backup that breaks off panics
			if answer.status >= 300 && answer.status < 500 {
				return
			}
			e := Entry{By: who(r), From: host(r.RemoteAddr), Change: change(r), Status: answer.status}
			e.Made, e.Problem = answer.says()
			if !whole {
				e.Problem = "the response was interrupted"
			}
			t.write(r.Context(), e)
		}()
		route.Handler(answer, r)
		whole = true
	}
}

// write logs an entry and puts it into the partition log.
func (t *Trail) write(ctx context.Context, e Entry) {
	e.TimeMs, e.Node, e.NodeName, e.Important = t.Now().UnixMilli(), t.Node, t.NodeName, t.important(e.Change)
	t.Logger.Info("changed through the admin API", "change", e.Change, "made", e.Made, "by", e.By, "from", e.From, "status", e.Status, "problem", e.Problem)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	e.Number = t.own.nextNumber()
	value, _ := json.Marshal(e) // plain data
	if _, err := t.Log.Put(ctx, tables.Put{Table: Table, Key: e.key(), Value: value, ExpireMs: e.TimeMs + Age.Milliseconds()}); err != nil {
		t.Logger.Warn("a change is missing from the cluster's audit log; this node's log has it", "err", err)
		return
	}
	for _, key := range t.own.written(&e) {
		_, _ = t.Log.Delete(ctx, Table, key) // otherwise the row expires
	}
}

// change is the method and path of a request with the parameters that say what is done. Others could hold anything.
func change(r *http.Request) string {
	text := r.Method + " " + cut(redact.KeyPath(r.URL.EscapedPath()))
	given, known := r.URL.Query(), url.Values{}
	for _, name := range []string{"app", "channel", "client_id", "connection", "consistency", "force", "from", "partitions", "type", "user"} {
		if given.Has(name) {
			known.Set(name, cut(given.Get(name)))
		}
	}
	if len(known) > 0 {
		text += "?" + known.Encode()
	}
	return text
}

func cut(text string) string {
	if len(text) > textMax {
		return text[:textMax] + "…"
	}
	return text
}

// host is an address without its port, which a proxy may not have told.
func host(address string) string {
	if a, err := netip.ParseAddrPort(address); err == nil {
		return a.Addr().Unmap().String()
	}
	return address
}

// answer notes what a request is answered: the id of what was made, and errors. The rest may hold secrets.
type answer struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
	began  func() // optional; called when a successful response begins, because this node may not see its end
}

// Unwrap is for http.ResponseController.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (a *answer) WriteHeader(status int) {
	if status == http.StatusOK && a.began != nil {
		a.began()
	}
	a.status = status
	a.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (a *answer) Write(b []byte) (int, error) {
	if a.status != http.StatusOK && a.body.Len() < answerMax {
		a.body.Write(b)
	}
	return a.ResponseWriter.Write(b)
}

func (a *answer) says() (made, problem string) {
	var body struct {
		ID    string
		Error struct{ Message string }
	}
	if a.body.Len() > 0 && json.Unmarshal(a.body.Bytes(), &body) != nil {
		return "", ""
	}
	return cut(body.ID), cut(body.Error.Message)
}
