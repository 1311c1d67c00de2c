package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/control"
	"innkeeper/transport/control/paging"
)

// routes has the control API, and one route for each of the other ways to be audited.
var routes = func() *control.Table {
	ops := map[string]control.Op{}
	for _, match := range regexp.MustCompile(`"operationId": "(\w+)"`).FindAllSubmatch(control.OpenAPI, -1) {
		ops[string(match[1])] = func(*control.Request) (any, error) { return nil, nil }
	}
	list, err := control.Routes(ops, nil)
	if err != nil {
		panic(err)
	}
	table, err := control.NewTable(append(list,
		control.Route{Method: "GET", Path: "/backup", Role: control.Admin, Traits: control.AuditedRead, Handler: http.NotFound},
		control.Route{Path: "/session", Role: control.Public, Traits: control.Unaudited, Handler: http.NotFound},
		control.Route{Path: "/debug/pprof/", Role: control.Operator, Traits: control.Unaudited, Handler: http.NotFound}), nil)
	if err != nil {
		panic(err)
	}
	return table
}()

// record serves a request with a handler in place of that of its route.
func record(t *Trail, r *http.Request, handler http.HandlerFunc) {
	route := routes.Find(r)
	route.Handler = handler
	t.Record(func(*http.Request) string { return "ops" }, route)(httptest.NewRecorder(), r)
}

// trail is a Trail whose clock moves by a second with each entry.
func trail(log tables.Log, node string, lines io.Writer) *Trail {
	now := time.UnixMilli(1_700_000_000_000)
	return New(Config{Log: log, Node: node, Find: routes.Find, Logger: slog.New(slog.NewTextHandler(lines, nil)), Now: func() time.Time {
		now = now.Add(time.Second)
		return now
	}})
}

func send(t *Trail, method, target string, status int, body string) {
	r := httptest.NewRequest(method, target, strings.NewReader(`{"key":"in-the-body"}`))
	r.RemoteAddr = "[::ffff:203.0.113.5]:4000"
	record(t, r, func(w http.ResponseWriter, _ *http.Request) {
		if status != 200 {
			w.WriteHeader(status)
		}
		io.WriteString(w, body)
	})
}

func entries(t *testing.T, trail *Trail, query string) []Entry {
	t.Helper()
	w := httptest.NewRecorder()
	trail.Serve(w, httptest.NewRequest("GET", "/audit"+query, nil))
	var page struct{ Entries []Entry }
	if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || w.Code != 200 {
		t.Fatalf("%d %s %v", w.Code, w.Body, err)
	}
	return page.Entries
}

func TestWhatIsRecorded(t *testing.T) {
	var lines bytes.Buffer
	log := tablestest.New()
	n1, n2 := trail(log, "n1", &lines), trail(log, "n2", &lines)
	for _, r := range []struct {
		method, target string
		status         int
		body           string
	}{
		{"GET", "/cluster", 200, "{}"},
		{"HEAD", "/backup", 200, ""},
		{"POST", "/session", 204, ""},
		{"POST", "/debug/pprof/symbol", 200, ""},
		{"POST", "/cluster/leader/transfer", 307, "{}"},
		{"DELETE", "/v1/apps/demo", 409, "{}"},
		{"POST", "/v1/apps/shop/keys", 201, `{"id":"k1","key":"shop.k1:a-secret"}`},
		{"GET", "/backup?consistency=stale&token=a-secret", 200, "a-secret"},
		{"PATCH", "/v1/apps/shop%0A", 503, `{"error":{"message":"outcome unknown"}}`},
		{"POST", "/cluster/members/n3/remove?force=true", 200, `{"id":"a-secret"}`},
		{"POST", "/messages/delete?app=demo&channel=chat:lobby&client_id=ada&token=a-secret", 200, "{}"},
	} {
		send(n1, r.method, r.target, r.status, r.body)
	}
	want := []string{
		"POST /messages/delete?app=demo&channel=chat%3Alobby&client_id=ada  200 ",
		"POST /cluster/members/n3/remove?force=true  200 ",
		"PATCH /v1/apps/shop%0A  503 outcome unknown",
		"GET /backup?consistency=stale  200 ",
		"POST /v1/apps/shop/keys k1 201 ",
	}
	var got []string
	for _, e := range entries(t, n2, "") { // every node shows it
		got = append(got, fmt.Sprintf("%s %s %d %s", e.Change, e.Made, e.Status, e.Problem))
		if e.By != "ops" || e.From != "203.0.113.5" || e.Node != "n1" || e.TimeMs == 0 {
			t.Errorf("entry %+v", e)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if n := strings.Count(lines.String(), "changed through the admin API"); n != len(want) {
		t.Errorf("%d lines in the log:\n%s", n, &lines)
	}
	rows, _ := log.Rows(Table)
	all := lines.String()
	for _, row := range rows {
		all += string(row.Value)
	}
	if strings.Contains(all, "a-secret") || strings.Contains(all, "in-the-body") {
		t.Errorf("a secret is recorded: %s", all)
	}
}

func changes(list []Entry) (texts []string) {
	for _, e := range list {
		texts = append(texts, e.Change)
	}
	return texts
}

// A node keeps its newest routine entries, also after it started again, and leaves those of others alone.
func TestRoutineChangesDisplaceOnlyEachOther(t *testing.T) {
	log := tablestest.New()
	send(trail(log, "n2", io.Discard), "POST", "/v1/accounts/other/apps", 201, "{}")
	n1 := trail(log, "n1", io.Discard)
	send(n1, "GET", "/backup", 200, "")
	send(n1, "DELETE", "/v1/apps/shop", 204, "")
	for run := range 3 {
		n1 = New(n1.Config)
		n1.own.routineKept = 2
		for i := range 5 {
			send(n1, "POST", fmt.Sprintf("/v1/accounts/%d-%d/apps", run, i), 201, "{}")
		}
	}
	list := entries(t, n1, "")
	want := []string{"POST /v1/accounts/2-4/apps", "POST /v1/accounts/2-3/apps", "DELETE /v1/apps/shop", "GET /backup", "POST /v1/accounts/other/apps"}
	if got := changes(list); !slices.Equal(got, want) || list[0].Number != 17 {
		t.Errorf("got %q, the newest with the number %d", got, list[0].Number)
	}
}

func TestPagesAndFilters(t *testing.T) {
	log := tablestest.New()
	released := `{"time_ms":1600000000000,"node":"n1","change":"GET /backup/messages","number":41}`
	if _, err := log.Put(t.Context(), tables.Put{Table: Table, Key: "n1/041", Value: []byte(released)}); err != nil {
		t.Fatal(err)
	}
	n1 := trail(log, "n1", io.Discard)
	for i := range 4 {
		send(n1, "POST", fmt.Sprintf("/v1/apps/app%d/keys", i), 201, "{}")
		send(n1, "DELETE", fmt.Sprintf("/v1/apps/app%d", i), 204, "")
	}
	all := entries(t, n1, "")
	var paged []Entry
	for q := (query{Query: paging.Query{Limit: 2}}); ; {
		page := n1.page(q)
		if paged, q.After = append(paged, page.Entries...), page.Next; page.Next == "" {
			break
		}
	}
	if len(all) != 9 || all[0].Number != 49 || !slices.Equal(paged, all) {
		t.Errorf("the pages have %q, and the whole log %+v", changes(paged), all)
	}
	for parameters, want := range map[string][]string{
		"?contains=APP2":                  {"DELETE /v1/apps/app2", "POST /v1/apps/app2/keys"},
		"?important=true&limit=2":         {"DELETE /v1/apps/app3", "DELETE /v1/apps/app2"},
		"?important=true&contains=backup": {"GET /backup/messages"},
	} {
		if got := changes(entries(t, n1, parameters)); !slices.Equal(got, want) {
			t.Errorf("%s: got %q", parameters, got)
		}
	}
	for _, limit := range []string{"0", "1001", "x"} {
		w := httptest.NewRecorder()
		n1.Serve(w, httptest.NewRequest("GET", "/audit?limit="+limit, nil))
		if w.Code != 400 || !strings.Contains(w.Body.String(), "1 to 1000") {
			t.Errorf("limit %s: %d %s", limit, w.Code, w.Body)
		}
	}
}

// TestNotWritten: the request is answered, and the node's log has the change.
func TestNotWritten(t *testing.T) {
	var lines bytes.Buffer
	log := tablestest.New()
	log.Fail = func(string, string) error { return errors.New("no majority") }
	send(trail(log, "n1", &lines), "POST", "/cluster/drain", 200, "")
	if got := lines.String(); !strings.Contains(got, `change="POST /cluster/drain"`) || !strings.Contains(got, "no majority") {
		t.Errorf("log: %s", got)
	}
}

func TestBrokenOff(t *testing.T) {
	n := trail(tablestest.New(), "n1", io.Discard)
	func() {
		defer func() {
			if recover() != http.ErrAbortHandler {
				t.Error("the server is not told to end the connection")
			}
		}()
		record(n, httptest.NewRequest("GET", "/backup", nil), func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	}()
	if list := entries(t, n, ""); len(list) != 1 || list[0].Problem != "the response was interrupted" {
		t.Errorf("entries %+v", list)
	}
}
