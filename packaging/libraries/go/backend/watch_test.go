package backend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

// exchange is an expected request and its response.
type exchange struct {
	request string // a part of the URL, followed by the position
	status  int
	body    string
}

func listing(cluster string, asOf int, channels ...string) exchange {
	var items []string
	for _, c := range channels {
		name, seq, _ := strings.Cut(c, "=")
		items = append(items, fmt.Sprintf(`{"channel":%q,"seq":%s}`, name, seq))
	}
	return exchange{"/occupied", 200, fmt.Sprintf(`{"cluster":%q,"as_of":%d,"channels":[%s]}`, cluster, asOf, strings.Join(items, ","))}
}

func streamed(cluster string, seq int, kind, channel string, ends int) string {
	return fmt.Sprintf("id: %d\r\ndata: {\"id\":\"%s-%[1]d\",\"seq\":%[1]d,\"type\":%[3]q,\"channel\":%q,\"ends\":%d}\r\n\r\n", seq, cluster, kind, channel, ends)
}

func refusal(request string, status, code int) exchange {
	return exchange{request, status, fmt.Sprintf(`{"error":{"code":%d,"message":"refused"}}`, code)}
}

// TestWatchIsExact in cmd/consumer runs Watch against whole nodes.
func TestWatchReportsDifferences(t *testing.T) {
	for name, c := range map[string]struct {
		from      Set
		exchanges []exchange
		want      string
	}{
		"other prefixes, unknown types and repeats are skipped": {Set{}, []exchange{
			listing("aa", 5, "p:a=3"),
			{"cluster=aa 5", 200, streamed("aa", 5, "occupied", "p:x", 0) + streamed("aa", 6, "occupied", "other", 0) + streamed("aa", 7, "new", "p:a", 0) +
				streamed("aa", 8, "vacated", "p:a", 3) + ":\nid: 20\n\nid: 21\ndata: {"},
			{"cluster=aa 20", 200, streamed("aa", 21, "occupied", "p:a", 0)},
		}, "+p:a sync -p:a +p:a"},
		"gap": {Set{}, []exchange{
			listing("aa", 5, "p:gone=1", "p:again=2", "p:stays=3"), {"/events", 200, "id: 50\nevent: gap\ndata: {}\n\n"},
			listing("aa", 60, "p:stays=3", "p:again=30", "p:new=40"),
		}, "+p:gone +p:again +p:stays sync -p:gone -p:again +p:again +p:new sync"},
		"contradiction": {Set{}, []exchange{
			listing("aa", 5, "p:a=1"), {"/events", 200, streamed("aa", 6, "vacated", "p:a", 2)}, listing("aa", 6),
		}, "+p:a sync -p:a sync"},
		"restore": {Set{Seq: 9, Cluster: "aa", Prefix: "p:", Channels: map[string]uint64{"p:a": 9}}, []exchange{
			refusal("cluster=aa 9", 400, codeExpired), listing("bb", 3, "p:b=3"), {"cluster=bb 3", 200, ""},
		}, "-p:a +p:b sync"},
		"a saved set names no cluster": {Set{Seq: 9, Prefix: "p:", Channels: map[string]uint64{"p:a": 9}}, []exchange{
			{"/events 9", 200, streamed("aa", 10, "vacated", "p:a", 9)},
		}, "-p:a"},
		"a page moves to another node, and an expired listing starts again": {Set{}, []exchange{
			{"//a/occupied", 200, `{"as_of":5,"cluster":"aa","next":"n","channels":[{"channel":"p:a","seq":1}]}`},
			{"//a/occupied?cluster=aa&cursor=n", 502, "bad gateway"}, refusal("//b/occupied?cluster=aa&cursor=n", 400, codeExpired), listing("aa", 7, "p:b=7"),
		}, "+p:b sync"},
		"a saved set has another prefix": {Set{Seq: 9, Prefix: "q:", Channels: map[string]uint64{"q:a": 9}}, []exchange{listing("aa", 9)}, "-q:a sync"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []string
			web := &http.Client{Transport: roundTripper(func(r *http.Request) *http.Response {
				next := refusal("", 401, 40101)
				if len(c.exchanges) > 0 {
					next, c.exchanges = c.exchanges[0], c.exchanges[1:]
				}
				if request := r.URL.String() + " " + r.Header.Get("Last-Event-ID"); !strings.Contains(request, next.request) {
					t.Errorf("%s: the request is %q, want %q", name, request, next.request)
				}
				return respond(next.status, next.body)
			})}
			err := Watch(t.Context(), WatchConfig{
				URLs: []string{"a", "b"}, Key: testKey, HTTPClient: web, Prefix: "p:", Set: &c.from, OnError: func(error) {}, OnSync: func() { got = append(got, "sync") },
			}, func(change Change) {
				got = append(got, map[bool]string{true: "+", false: "-"}[change.Occupied]+change.Channel)
			})
			if refused, ok := errors.AsType[*Error](err); !ok || refused.Code != 40101 || strings.Join(got, " ") != c.want {
				t.Errorf("%s: got %q and %v, want %q and code 40101", name, got, err, c.want)
			}
		})
	}
}

func TestWatchLeavesASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		web := &http.Client{Transport: roundTripper(func(r *http.Request) *http.Response {
			if r.URL.Host == "frozen" {
				<-r.Context().Done()
				return respond(200, "")
			}
			return respond(200, streamed("aa", 1, "occupied", "a", 0))
		})}
		set := Set{Channels: map[string]uint64{}}
		cfg := WatchConfig{URLs: []string{"frozen", "healthy"}, Key: testKey, HTTPClient: web, Set: &set, OnError: func(error) {}}
		if err := Watch(ctx, cfg, func(Change) { cancel() }); err != nil || set.Channels["a"] != 1 {
			t.Errorf("got %v with the set %+v", err, set)
		}
	})
}

func FuzzReadStream(f *testing.F) {
	f.Add("retry: 1\n\nid: 3\nevent: gap\ndata: {}\n\n:\n\nid: x\n")
	f.Fuzz(func(t *testing.T, stream string) {
		size := 0
		if err := readStream(strings.NewReader(stream), func(m streamMessage) error { size += len(m.data) + 1; return nil }); err == nil || size > len(stream) {
			t.Errorf("%d bytes became %d, with the error %v", len(stream), size, err)
		}
	})
}
