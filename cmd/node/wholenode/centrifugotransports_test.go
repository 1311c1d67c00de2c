package wholenode

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"
)

const allTransports = `{
"sse":{"enabled":true},"http_stream":{"enabled":true},"uni_sse":{"enabled":true},"uni_websocket":{"enabled":true},
"uni_http_stream":{"enabled":true,"connect_code_to_http_response":{"enabled":true,"transforms":[{"code":109,"to":{"status_code":401,"body":"renew"}}]}},
"channel":{"without_namespace":{"allow_subscribe_for_client":true}}}`

func TestCentrifugoUnidirectionalTransports(t *testing.T) {
	runCentrifugo(t, allTransports, func(w centrifugoApp) {
		request := fmt.Sprintf(`{"token":%q,"subs":{"asked":{},"$private":{}}}`, w.token(`{"sub":"a"}`))
		query := "?cf_connect=" + url.QueryEscape(request)
		clients := []*centrifugoClient{
			w.stream(http.MethodGet, "/connection/uni_sse"+query, ""), w.stream(http.MethodPost, "/connection/uni_sse", request),
			w.stream(http.MethodPost, "/connection/uni_http_stream", request),
			w.dialWith("/connection/uni_websocket"+query, false), w.dialWith("/connection/uni_websocket", false).send("%s", request),
		}
		for _, c := range clients {
			c.expect(`{"connect":{"client":"ID","subs":{"asked":{}},"ping":25,"session":"ID"}}`)
		}
		w.api("publish", "{\"channel\":\"asked\",\"data\":[1,\r\n2]}")
		for _, c := range clients {
			c.expect(`{"channel":"asked","pub":{"data":[1,2]}}`)
		}
		for _, c := range clients {
			c.expect(`{}`)
		}
		w.api("disconnect", `{"user":"a","session":%q}`, clients[0].id)
		clients[0].expect(`{"disconnect":{"code":3503,"reason":"force disconnect"}}`).expectClose(0)
		clients[1].expect(`{}`) // no pong is expected

		expired := fmt.Sprintf(`{"token":%q}`, w.token(`{"sub":"a","exp":1}`))
		w.stream(http.MethodPost, "/connection/uni_sse", expired).expect(`{"disconnect":{"code":3005,"reason":"connection expired"}}`).expectClose(0)
		if r := w.request(http.MethodPost, "/connection/uni_http_stream", expired); r.StatusCode != http.StatusUnauthorized || w.body(r) != "renew" {
			w.T.Errorf("an expired token: %s", r.Status)
		}
	})
}

func TestCentrifugoEmulation(t *testing.T) {
	runCentrifugo(t, allTransports, func(w centrifugoApp) {
		emulate := func(session, command string) int {
			return w.request(http.MethodPost, "/emulation", fmt.Sprintf(`{"node":"n","session":%q,"data":%q}`, session, command)).StatusCode
		}
		for _, path := range []string{"/connection/sse", "/connection/http_stream"} {
			c := w.stream(http.MethodPost, path, fmt.Sprintf(`{"id":1,"connect":{"token":%q}}`, w.token(`{"sub":"a"}`)))
			session := regexp.MustCompile(`"session":"([^"]+)"`).FindStringSubmatch(c.expectText(`"node":`, `"session":`))[1]
			if status := emulate(session, `{"id":2,"subscribe":{"channel":"x"}}`); status != http.StatusNoContent {
				w.Fatalf("%s: status %d", path, status)
			}
			c.expect(`{"id":2,"subscribe":{}}`).expect(`{}`).expect(`{"push":{"disconnect":{"code":3012,"reason":"no pong"}}}`).expectClose(0)
			time.Sleep(time.Second)
			if status := emulate(session, `{}`); status != http.StatusNotFound {
				w.T.Errorf("%s: status %d for an ended session", path, status)
			}
		}
		for _, c := range []struct {
			method, path, body string
			status             int
		}{
			{http.MethodPost, "/emulation", `{`, 400}, {http.MethodGet, "/emulation", "", 405}, {http.MethodGet, "/connection/sse", "", 400},
			{http.MethodPost, "/connection/uni_sse", `[`, 400}, {http.MethodPost, "/connection/http_stream", strings.Repeat(" ", 65537), 413},
		} {
			if got := w.request(c.method, c.path, c.body).StatusCode; got != c.status {
				w.T.Errorf("%s %s: status %d, want %d", c.method, c.path, got, c.status)
			}
		}
	})
}
