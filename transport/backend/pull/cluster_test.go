package pull

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRequestForAnotherClusterIsRefused(t *testing.T) {
	s := newFakeSource()
	s.toggle("demo", "a")
	h := handler(s)
	for _, route := range []http.HandlerFunc{h.Events, h.Occupied} {
		if got := get[struct{ Cluster string }](t, route, "cluster=c1", 200); got.Cluster != "c1" {
			t.Errorf("the cluster is %q", got.Cluster)
		}
		if got := get[errorBody](t, route, "cluster=c0", 400); got.Error.Code != 40011 {
			t.Errorf("got %+v", got)
		}
	}
	// The seq is ahead of this cluster, as after a restore.
	if got := get[errorBody](t, h.Events, "cluster=c0&after=99", 400); got.Error.Code != 40011 {
		t.Errorf("got %+v", got)
	}
	r, w := httptest.NewRequest("GET", "/events?cluster=c0", nil), httptest.NewRecorder()
	r.Header = http.Header{"App": {"demo"}, "Accept": {"text/event-stream"}, "Last-Event-Id": {"99"}}
	h.Events(w, r)
	if !strings.Contains(w.Body.String(), "40011") {
		t.Errorf("a stream gets %d %s", w.Code, w.Body)
	}
}
