package doctor

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"innkeeper/transport/errcode"
	"innkeeper/transport/web/probe"
)

// Pusher's signature is in the query, so a proxy that drops it only below /apps/ breaks every publish.
func TestLostQueryOnPublishRoute(t *testing.T) {
	app := probe.App{ID: "shop", Pusher: true, PusherPublish: "/apps/1/events"}
	probes := probe.New(probe.Config{
		Describe:     func() probe.Node { return probe.Node{TimeMs: time.Now().UnixMilli()} },
		Authenticate: func(*http.Request, string) (probe.App, *errcode.Error) { return app, nil },
		Client:       func(*http.Request) probe.Client { return probe.Client{} },
		Unavailable:  func() string { return "" },
		Fail: func(w http.ResponseWriter, _ *http.Request, err *errcode.Error) {
			http.Error(w, `{"error":{"message":"`+err.Message+`"}}`, err.StatusCode)
		},
	})
	defer probes.Close()
	out, _ := run(Cmd{Quick: true}, listen(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/apps/") {
			r.URL.RawQuery = ""
		}
		probes.ServeHTTP(w, r)
	}))
	wantIn(t, out, "failed pusher-api a POST to /apps/1/events: a proxy drops the query")
}
