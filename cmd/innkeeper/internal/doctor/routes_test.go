package doctor

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"innkeeper/transport/web/probe"
)

func TestPathsFromServerKeepTheHost(t *testing.T) {
	other := listen(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the other host has received %s", r.URL) })
	hostChange := "@" + strings.TrimPrefix(other, "http://") + "/"
	// The command removes a prefix that has reached the node, which can leave a path without its leading slash.
	for _, prefix := range []string{"", "/shop"} {
		path := prefix + hostChange
		app := probe.App{ID: "shop", Pusher: true, Centrifugo: true, CentrifugoPath: path, CentrifugoStream: path, CentrifugoPublish: path, PusherPublish: path}
		out, _ := run(Cmd{}, listen(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(probe.Header, "1")
			json.NewEncoder(w).Encode(probe.Echo{Node: probe.Node{TimeMs: 1}, App: app, Path: prefix + r.URL.Path})
		}))
		wantIn(t, out, "does not start with a slash")
	}
}

func wantIn(t *testing.T, report string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(report, text) {
			t.Errorf("want %q in: %s", text, report)
		}
	}
}
