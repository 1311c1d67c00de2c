package rest

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
)

// History answers from a fixed past: publishes of 1, 2, 3, … messages.
func (b *fakeBackend) History(_ context.Context, app, name string, q frame.History) (frame.HistoryResult, error) {
	if b.err != nil {
		return frame.HistoryResult{}, b.err
	}
	b.queried = append(b.queried, app+"/"+name)
	var all []*frame.Delivery
	prev := "01700000000000-000"
	for n := 1; n <= 4; n++ {
		d := &frame.Delivery{App: app, Name: name, Serial: fmt.Sprintf("01700000000000-%03d@s", n), Prev: prev, ID: fmt.Sprint("p", n), ConnID: "c", TimeMs: int64(n)}
		for i := range n {
			d.Messages = append(d.Messages, frame.Message{Name: fmt.Sprint(n, ".", i)})
		}
		all, prev = append(all, d), channel.SerialPosition(d.Serial)
	}
	all = all[b.expired:]
	if q.Backwards {
		slices.Reverse(all)
	}
	r := frame.HistoryResult{Complete: true}
	messages := 0
	for _, d := range all {
		at := channel.SerialPosition(d.Serial)
		if at <= channel.SerialPosition(q.After) || q.Until != "" && at > channel.SerialPosition(q.Until) ||
			d.TimeMs < q.StartMs || q.EndMs > 0 && d.TimeMs > q.EndMs {
			continue
		}
		if messages >= q.Limit {
			r.More = true
			break
		}
		messages += len(d.Messages)
		r.Deliveries = append(r.Deliveries, d)
	}
	return r, nil
}

func (b *fakeBackend) Presence(_ context.Context, app, name string, q frame.PresenceQuery) (frame.PresencePage, error) {
	if b.err != nil {
		return frame.PresencePage{}, b.err
	}
	var page frame.PresencePage
	for _, m := range b.members[name] {
		behind := m.ConnID > q.AfterConn || m.ConnID == q.AfterConn && m.ClientID > q.After
		if !behind || q.ClientID != "" && q.ClientID != m.ClientID || q.ConnID != "" && q.ConnID != m.ConnID {
			continue
		}
		if len(page.Members) == min(q.Limit, 3) { // owners answer with less than asked for
			page.More = true
			break
		}
		page.Members = append(page.Members, m)
	}
	return page, nil
}

func TestHistoryIsPaged(t *testing.T) {
	b := &fakeBackend{}
	h := New(Config{Backend: b, Keys: auth.NewKeys([]auth.Key{{App: "demo", ID: "root", Secret: "s", Capability: auth.AllowAll()}})})
	forwards := "1.0 2.0 2.1 3.0 3.1 3.2 4.0 4.1 4.2 4.3"
	backwards := strings.Fields(forwards)
	slices.Reverse(backwards)
	for query, want := range map[string]string{
		"direction=forwards":               forwards,
		"":                                 strings.Join(backwards, " "),
		"start=2&end=3":                    "3.2 3.1 3.0 2.1 2.0",
		"from_serial=01700000000000-002@s": "2.1 2.0 1.0",
		"fromSerial=01700000000000-001@s":  "1.0",
		"start=9":                          "",
		"direction=forwards&from_serial=01700000000000-002@s": "1.0 2.0 2.1",
	} {
		for limit := 1; limit <= 11; limit++ {
			for _, last := range []string{"messages", "history"} {
				var got []string
				path := fmt.Sprintf("/channels/room/%s?limit=%d&%s", last, limit, query)
				for pages := 0; path != "" && pages < 20; pages++ {
					w := httptest.NewRecorder()
					r := httptest.NewRequest("GET", path, nil)
					r.SetBasicAuth("demo.root", "s")
					h.ServeHTTP(w, r)
					if w.Code != http.StatusOK {
						t.Fatalf("%s: %d %s", path, w.Code, w.Body)
					}
					var page []struct {
						Name, ID, ConnectionID, Serial string
						Timestamp                      int64
					}
					if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil {
						t.Fatal(err)
					}
					if len(page) > limit {
						t.Fatalf("%s: %d messages", path, len(page))
					}
					for _, m := range page {
						n, i, _ := strings.Cut(m.Name, ".")
						if m.ID != "p"+n+":"+i || m.ConnectionID != "c" || m.Serial != "01700000000000-00"+n+"@s:00"+i || m.Timestamp == 0 {
							t.Errorf("%+v", m)
						}
						got = append(got, m.Name)
					}
					path = ""
					for _, l := range w.Header().Values("Link") {
						if target, rel, _ := strings.Cut(l, ">; rel="); rel == `"next"` {
							path = "/channels/room/" + strings.TrimPrefix(target, "<./")
						}
					}
				}
				if strings.Join(got, " ") != want {
					t.Errorf("%q by %d: %v, want %s", query, limit, got, want)
				}
			}
		}
	}
}

// TestHistoryExpiresBetweenPages ends a page inside a publish of two or three messages that is gone when the next page is asked for.
func TestHistoryExpiresBetweenPages(t *testing.T) {
	for _, c := range []struct {
		query   string
		expired int
		want    string
	}{
		{"limit=2&direction=forwards", 0, "2.1 3.0"},
		{"limit=2&direction=forwards", 2, "3.0 3.1"},
		{"limit=5&direction=forwards", 3, "4.0 4.1 4.2 4.3"},
		{"limit=8", 1, "2.0"},
		{"limit=8", 2, ""},
		{"limit=2&end=3", 2, "3.0"},
	} {
		b, h := setup(t)
		first := do(h, "GET", "/channels/room/messages?"+c.query, "")
		next := ""
		for _, l := range first.Header().Values("Link") {
			if target, rel, _ := strings.Cut(l, ">; rel="); rel == `"next"` {
				next = strings.TrimPrefix(target, "<./")
			}
		}
		b.expired = c.expired
		w := do(h, "GET", "/channels/room/"+next, "")
		var items []struct{ Name string }
		if err := json.Unmarshal(w.Body.Bytes(), &items); err != nil {
			t.Fatalf("%s: %v: %s", next, err, w.Body)
		}
		var got []string
		for _, item := range items {
			got = append(got, item.Name)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("behind %s, without %d publishes: %v, want %s", c.query, c.expired, got, c.want)
		}
	}
}

func TestHistoryIsRefused(t *testing.T) {
	limited, _ := auth.ParseCapability(map[string][]string{"room": {"subscribe"}})
	h := New(Config{Backend: &fakeBackend{}, Keys: auth.NewKeys([]auth.Key{
		{App: "demo", ID: "root", Secret: "s", Capability: auth.AllowAll()}, {App: "demo", ID: "limited", Secret: "s", Capability: limited},
	})})
	for path, want := range map[string]int{
		"root /channels/room/history?start=2&end=1":      40003,
		"root /channels/room/history?limit=0":            40003,
		"root /channels/room/history?limit=1001":         40003,
		"root /channels/room/history?start=x":            40003,
		"root /channels/room/history?direction=sideways": 40003,
		"root /channels/room/history?cursor=x":           40003,
		"root /channels/:room/history":                   40010,
		"limited /channels/room/history":                 40160,
		"root /channels/room/history/more":               40400,
	} {
		key, path, _ := strings.Cut(path, " ")
		w := httptest.NewRecorder()
		r := httptest.NewRequest("GET", path, nil)
		r.SetBasicAuth("demo."+key, "s")
		h.ServeHTTP(w, r)
		if got := w.Header().Get("X-Ably-Errorcode"); got != fmt.Sprint(want) {
			t.Errorf("%s: %s, want %d", path, got, want)
		}
	}
}

func TestHistoryOfAFilteredName(t *testing.T) {
	b, h := setup(t)
	filtered := func(expression string) string {
		return "/channels/" + url.PathEscape("[filter="+base64.RawURLEncoding.EncodeToString([]byte(expression))+"]a") + "/messages"
	}
	for _, c := range []struct{ expression, query, want string }{
		{"name == '3.1' || name == '4.0'", "", `4.0 3.1`},
		{"name == '3.1' || name == '4.0'", "?limit=1&direction=forwards", `3.1`},
		{"starts_with(name, '4.')", "?limit=3", `4.3 4.2 4.1`},
		{"name == 'none'", "", ``},
	} {
		w := do(h, "GET", filtered(c.expression)+c.query, "")
		var items []struct{ Name string }
		json.Unmarshal(w.Body.Bytes(), &items)
		var got []string
		for _, item := range items {
			got = append(got, item.Name)
		}
		if strings.Join(got, " ") != c.want || w.Code != 200 {
			t.Errorf("%s%s: %d %s", c.expression, c.query, w.Code, w.Body)
		}
		if more := strings.Contains(strings.Join(w.Header().Values("Link"), ""), `rel="next"`); more != (c.query != "") {
			t.Errorf("%s%s: links %q", c.expression, c.query, w.Header().Values("Link"))
		}
	}
	if b.queried[0] != "demo/a" {
		t.Errorf("asked for %q", b.queried)
	}
	if w := do(h, "GET", filtered("name ="), ""); w.Header().Get("X-Ably-Errorcode") != "40010" {
		t.Errorf("a filter that cannot be: %d %s", w.Code, w.Body)
	}
}

func (*fakeBackend) CountHistory(string, int, int) {}
