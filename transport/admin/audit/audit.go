package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/web/redact"
)

// What is kept.
const (
	Table = "audit"             // node and place in its ring → Entry as JSON
	Kept  = 1000                // entries of each node
	Age   = 90 * 24 * time.Hour // of the oldest entry
)

const (
	patience  = 2 * time.Second // for the write of an entry
	textMax   = 300             // bytes of a path or a message
	answerMax = 64 << 10        // bytes that are read of an answer
	pageMost  = 1000
	pageUsual = 100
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
}

// Config is what a Trail is made of.
type Config struct {
	Log    tables.Log
	Node   string           // id of this node
	Stale  func() string    // why this node's copy of the log may be old; "" while it is not
	Now    func() time.Time // nil is time.Now
	Logger *slog.Logger     // nil discards
}

// Trail is the audit log as one node writes and shows it. Make one with New.
type Trail struct {
	Config
	mu   sync.Mutex
	last uint64 // number of the last entry; guarded by mu
	seen uint64 // version of Table up to which newest has read; likewise
}

// New returns a Trail.
func New(c Config) *Trail {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Trail{Config: c}
}

// recorded reports whether a request is one that changes something, or takes away all secrets.
func recorded(r *http.Request) bool {
	switch r.Method {
	case http.MethodHead:
		return false
	case http.MethodGet:
		return r.URL.Path == "/backup" || r.URL.Path == "/backup/messages" || isExport(r.URL.Path)
	}
	return r.URL.Path != control.SessionPath && r.URL.Path != control.ComparePath && !strings.HasPrefix(r.URL.Path, "/debug/") // go tool pprof posts questions
}

func isExport(urlPath string) bool {
	matches, _ := path.Match(control.Prefix+"/apps/*/export", urlPath) // the pattern is valid
	return matches
}

// Record has next answer requests, and records those that changed something, with the name that who gives to a client. What was
// refused has changed nothing and is left out, and so is what another node is asked to do instead.
func (t *Trail) Record(who func(*http.Request) string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && r.URL.Path == control.ConsolePath {
			w = &stream{w, func() {
				t.write(r.Context(), Entry{By: who(r), From: host(r.RemoteAddr), Change: change(r), Status: http.StatusOK})
			}}
		}
		if !recorded(r) {
			next.ServeHTTP(w, r)
			return
		}
		answer := &answer{ResponseWriter: w, status: http.StatusOK}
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
		next.ServeHTTP(answer, r)
		whole = true
	})
}

// write logs an entry and puts it into the partition log.
func (t *Trail) write(ctx context.Context, e Entry) {
	e.TimeMs, e.Node = t.Now().UnixMilli(), t.Node
	t.Logger.Info("changed through the admin API", "change", e.Change, "made", e.Made, "by", e.By, "from", e.From, "status", e.Status, "problem", e.Problem)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	e.Number = t.next()
	value, err := json.Marshal(e)
	if err == nil {
		_, err = t.Log.Put(ctx, tables.Put{
			Table: Table, Key: fmt.Sprintf("%s/%03d", t.Node, e.Number%Kept), Value: value, ExpireMs: e.TimeMs + Age.Milliseconds(),
		})
	}
	if err != nil {
		t.Logger.Warn("a change is missing from the cluster's audit log; this node's log has it", "err", err)
	}
}

// next is the number of a new entry.
func (t *Trail) next() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = max(t.last, t.newest()) + 1 // a node that has just started may not have had its newest rows before
	return t.last
}

// newest is the number of this node's newest entry among those that have arrived since the previous call, 0 for none. t.mu is held.
func (t *Trail) newest() uint64 {
	changes, known := t.Log.ChangesAfter(Table, t.seen)
	if !known {
		changes.Written, changes.Version = t.Log.Rows(Table)
	}
	t.seen = changes.Version
	var last tables.Row
	for _, row := range changes.Written {
		if strings.HasPrefix(row.Key, t.Node+"/") && row.Version > last.Version {
			last = row
		}
	}
	var e Entry
	if json.Unmarshal(last.Value, &e) != nil {
		return 0
	}
	return e.Number
}

// entries are all entries that this node has, in no order.
func (t *Trail) entries() []Entry {
	rows, _ := t.Log.Rows(Table)
	list := make([]Entry, 0, len(rows))
	for _, row := range rows {
		var e Entry
		if json.Unmarshal(row.Value, &e) == nil {
			list = append(list, e)
		}
	}
	return list
}

// Serve answers GET /audit?limit=100 with the newest entries, the newest first.
func (t *Trail) Serve(w http.ResponseWriter, r *http.Request) {
	limit, status := pageUsual, http.StatusOK
	var body any
	if text := r.URL.Query().Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > pageMost {
			status = http.StatusBadRequest
			body = map[string]any{"error": map[string]any{"statusCode": status,
				"message": fmt.Sprintf("parameter limit is %.100q; it must be a whole number from 1 to %d", text, pageMost)}}
		}
		limit = n
	}
	if body == nil {
		list := t.entries()
		slices.SortFunc(list, func(a, b Entry) int {
			return cmp.Or(cmp.Compare(b.TimeMs, a.TimeMs), cmp.Compare(a.Node, b.Node), cmp.Compare(b.Number, a.Number))
		})
		page := map[string]any{"entries": list[:min(limit, len(list))]}
		if t.Stale != nil && t.Stale() != "" {
			page["stale"] = t.Stale()
		}
		body = page
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false)
	out.SetIndent("", "  ")
	out.Encode(body)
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

// stream records a response when it begins, because it may last for hours, and its node may not see the end.
type stream struct {
	http.ResponseWriter
	record func()
}

// Unwrap is for http.ResponseController.
func (s *stream) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (s *stream) WriteHeader(status int) {
	if status == http.StatusOK {
		s.record()
	}
	s.ResponseWriter.WriteHeader(status)
}

// answer notes what a request is answered: the id of what was made, and errors. The rest may hold secrets.
type answer struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

// Unwrap is for http.ResponseController.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (a *answer) WriteHeader(status int) {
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
