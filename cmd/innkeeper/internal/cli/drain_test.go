package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// answering is an http.RoundTripper.
type answering func(*http.Request) *http.Response

func (a answering) RoundTrip(r *http.Request) (*http.Response, error) { return a(r), nil }

// TestDrainBehindAProxy: the proxy goes on answering when the node that was asked and drained has stopped.
func TestDrainBehindAProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		proxy := answering(func(r *http.Request) *http.Response {
			w := httptest.NewRecorder()
			if asked++; asked > 1 {
				w.WriteHeader(http.StatusBadGateway)
			} else {
				fmt.Fprint(w, `{"node":"n2","members":[{"node":"n2","state":"leaving"}]}`)
			}
			res := w.Result()
			res.Request = r
			return res
		})
		d := drainWatch{env: terminal.Env{Stdout: io.Discard}, node: "n2", left: -1}
		base := apiclient.Client{URL: &url.URL{Scheme: "http", Host: "proxy.example"}, HTTP: &http.Client{Transport: proxy}}
		if err := d.follow(t.Context(), base); err != nil {
			t.Error(err)
		}
	})
}

func TestDrainedNodeStopsBeforeTheFirstPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := answering(func(r *http.Request) *http.Response {
			return &http.Response{StatusCode: http.StatusBadGateway, Body: http.NoBody, Request: r}
		})
		base := apiclient.Client{URL: &url.URL{Scheme: "http", Host: "proxy.example"}, HTTP: &http.Client{Transport: proxy}}
		env := terminal.Env{Stdout: io.Discard}
		if err := newDrainWatch(env, "gw-n2", true).follow(t.Context(), base); err != nil {
			t.Errorf("a gateway node: %v", err)
		}
		if err := newDrainWatch(env, "n2", true).follow(t.Context(), base); err == nil || strings.Contains(err.Error(), "-1") {
			t.Errorf("a core node, whose partitions may not have moved: %v", err)
		}
	})
}
