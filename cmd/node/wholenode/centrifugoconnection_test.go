package wholenode

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
)

const openChannels = `{"channel":{"without_namespace":{"allow_subscribe_for_client":true,"allow_publish_for_subscriber":true}}}`

func TestCentrifugoConnectionTokens(t *testing.T) {
	runCentrifugo(t, openChannels, func(w centrifugoApp) {
		for claims, code := range map[string]int{
			fmt.Sprintf(`{"sub":"a","exp":%d}`, inSeconds(-5)):       109,
			fmt.Sprintf(`{"sub":"a","nbf":%d}`, inSeconds(500)):      109,
			fmt.Sprintf(`{"sub":"a","expire_at":%d}`, inSeconds(-5)): 110,
			`{"sub":7}`:                             3500,
			`{"sub":"a","channel":"news"}`:          3500,
			`{"sub":"a","channels":["nowhere:x"]}`:  102,
			`{"sub":"a","subs":{"nowhere:x":{}}}`:   102,
			`{"sub":"a","channels":["[meta]log"]}`:  107,
			`{"sub":"a","caps":[{"match":"none"}]}`: 3500,
		} {
			w.T.Log(claims)
			w.dial("/connection/websocket").refused("connect", fmt.Sprintf(`{"token":%q}`, w.token("%s", claims)), code)
		}
		w.dial("/connection/websocket").refused("connect", fmt.Sprintf(`{"token":"%sAA"}`, w.token(`{"sub":"a"}`)), 3500)
		w.dial("/connection/websocket").refused("connect", `{}`, 3501)
		w.dial("/connection/websocket").refused("subscribe", `{"channel":"news"}`, 3501)

		connect := func(token, result string) {
			w.T.Helper()
			w.dial("/connection/websocket").call("connect", fmt.Sprintf(`{"token":%q}`, token), result)
		}
		connect(w.token(`{"sub":"a","exp":%d.5}`, inSeconds(60)), `{"client":"ID","expires":true,"ttl":60,"ping":25,"pong":true}`)
		connect(w.token(`{"sub":"","exp":%d,"expire_at":0}`, inSeconds(60)), `{"client":"ID","ping":25,"pong":true}`)
		connect(w.token(`{"sub":"a","channels":["x"],"subs":{"y":{"data":[1]}}}`), `{"client":"ID","subs":{"y":{"data":[1]}},"ping":25,"pong":true}`)
	})
}

func TestCentrifugoProtocolViolations(t *testing.T) {
	runCentrifugo(t, openChannels, func(w centrifugoApp) {
		for message, code := range map[string]int{
			`{}`: 3501, `{"id":2}`: 3501, `{"id":2,`: 3501, `{"subscribe":{"channel":"a"}}`: 3501, `{"id":2,"connect":{}}`: 3501,
			`{"id":2,"subscribe":{}}`: 3501, `{"send":{"data":1}}`: 3508, strings.Repeat(" ", 65537): 1009,
		} {
			w.T.Logf("%.40s", message)
			w.connect(`{"sub":"a"}`).send("%s", message).expectClose(code)
		}
	})
}

func TestCentrifugoPipelinedCommandsAreAllAnswered(t *testing.T) {
	runCentrifugo(t, openChannels, func(w centrifugoApp) {
		c := w.dial("/connection/websocket").send(`{"id":1,"connect":{"token":%q}}
{"id":2,"subscribe":{"channel":"a"}}
{"id":3,"subscribe":{"channel":"a"}}
{"id":4,"unsubscribe":{"channel":"a"}}
{"id":5,"subscribe":{"channel":"a"}}
{"id":6,"publish":{"channel":"a","data":{ "b" : 1.0 }}}`, w.token(`{"sub":"ann","info":{"n":1}}`))
		c.expectText(`"id":1,"connect"`)
		c.expect(`{"id":2,"subscribe":{}}`, `{"id":3,"error":{"code":105,"message":"already subscribed"}}`, `{"id":4,"unsubscribe":{}}`,
			`{"id":5,"subscribe":{}}`, `{"id":6,"publish":{}}`,
			`{"push":{"channel":"a","pub":{"data":{"b":1},"info":{"user":"ann","client":"ID","conn_info":{"n":1}}}}}`)
	})
}

func TestCentrifugoPingsAndTimeouts(t *testing.T) {
	runCentrifugo(t, openChannels, func(w centrifugoApp) {
		w.dial("/connection/websocket").expectClose(3502)
		answering, silent := w.connect(`{"sub":"a"}`), w.dialWith("/connection/websocket", false)
		silent.send(`{"id":1,"connect":{"token":%q}}`, w.token(`{"sub":"a"}`)).next()
		silent.expect(`{}`).expectClose(3012)
		answering.quiet(time.Minute)
	})
}

func TestCentrifugoRefresh(t *testing.T) {
	runCentrifugo(t, openChannels, func(w centrifugoApp) {
		refresh := func(claims string, args ...any) string { return fmt.Sprintf(`{"token":%q}`, w.token(claims, args...)) }
		c := w.connect(`{"sub":"a","exp":%d}`, inSeconds(5))
		c.quiet(25 * time.Second) // within the grace period
		c.call("refresh", refresh(`{"sub":"a","exp":%d}`, inSeconds(10)), `{"expires":true,"ttl":10}`)
		c.quiet(33 * time.Second)
		c.expectClose(3005)

		w.connect(`{"sub":"a"}`).refused("refresh", refresh(`{"sub":"a","exp":%d}`, inSeconds(-1)), 3005)
		w.connect(`{"sub":"a"}`).refused("refresh", refresh(`{"sub":"b"}`), 3500)
		w.connect(`{"sub":"a"}`).refused("refresh", refresh(`{"sub":"a","channels":["x"]}`), 3010)
		w.connect(`{"sub":"a","channels":["x"]}`).refused("refresh", refresh(`{"sub":"a"}`), 3010)
	})
}

func TestCentrifugoOrigins(t *testing.T) {
	runCentrifugo(t, `{"client":{"allowed_origins":["https://*.example.com"]},"sse":{"enabled":true}}`, func(w centrifugoApp) {
		for origin, allowed := range map[string]bool{"https://app.example.com": true, "https://example.com.evil": false, w.URL(""): false} {
			socket, response, _ := websocket.Dial(w.Context, w.URL("/connection/websocket"),
				&websocket.DialOptions{HTTPClient: w.HTTP, HTTPHeader: http.Header{"Origin": {origin}}})
			if socket != nil {
				socket.CloseNow()
			}
			if (socket != nil) != allowed || !allowed && response.StatusCode != http.StatusForbidden {
				w.T.Errorf("WebSocket from %s: %s", origin, response.Status)
			}
			h := w.request(http.MethodOptions, "/emulation", "", "Origin", origin).Header
			if (h.Get("Access-Control-Allow-Origin") != "") != allowed || (h.Get("Access-Control-Allow-Credentials") == "true") != allowed {
				w.T.Errorf("preflight from %s: %v", origin, h)
			}
		}
	})
}

func TestCentrifugoConnectionLimits(t *testing.T) {
	runCentrifugo(t, `{"client":{"user_connection_limit":1,"connection_limit":2,"channel_limit":1},
		"channel":{"without_namespace":{"allow_subscribe_for_client":true}}}`, func(w centrifugoApp) {
		connect := func(claims string) string { return fmt.Sprintf(`{"token":%q}`, w.token("%s", claims)) }
		settle := func() { time.Sleep(5 * time.Second) } // closed connections are released
		first := w.connect(`{"sub":"a"}`)
		first.call("subscribe", `{"channel":"x"}`, `{}`).refused("subscribe", `{"channel":"y"}`, 106)
		w.dial("/connection/websocket").refused("connect", connect(`{"sub":"a"}`), 3504)
		settle()
		w.dial("/connection/websocket").refused("connect", connect(`{"sub":"b","channels":["x","y"]}`), 3505)
		settle()
		w.connect(`{"sub":"b"}`)
		if _, response, err := websocket.Dial(w.Context, w.URL("/connection/websocket"), &websocket.DialOptions{HTTPClient: w.HTTP}); err == nil ||
			response.StatusCode != http.StatusServiceUnavailable {
			w.Fatalf("a third connection: %v", err)
		}
		first.session.Close()
		settle()
		w.connect(`{"sub":"a"}`)
	})
}

func TestCentrifugoPersonalChannelWithSingleConnection(t *testing.T) {
	runCentrifugo(t, `{"client":{"subscribe_to_user_personal_channel":{"enabled":true,"single_connection":true}},
		"channel":{"without_namespace":{"presence":true}}}`, func(w centrifugoApp) {
		first, other, second := w.connect(`{"sub":"a"}`), w.connect(`{"sub":"b"}`), w.connect(`{"sub":"a"}`)
		first.expectClose(3504)
		w.api("publish", `{"channel":"#a","data":1}`)
		second.expect(`{"push":{"channel":"#a","pub":{"data":1}}}`)
		other.quiet(time.Second)
	})
}

func TestCentrifugoServerAPIActsOnConnections(t *testing.T) {
	runCentrifugo(t, openChannels, func(w centrifugoApp) {
		a, b := w.connect(`{"sub":"u"}`), w.connect(`{"sub":"u"}`)
		w.api("subscribe", `{"user":"u","channel":"x","data":{"k":1}}`)
		for _, c := range []*centrifugoClient{a, b} {
			c.expect(`{"push":{"channel":"x","subscribe":{"data":{"k":1}}}}`)
		}
		w.api("unsubscribe", `{"user":"u","channel":"x","client":%q}`, a.id)
		a.expect(`{"push":{"channel":"x","unsubscribe":{"code":2000,"reason":"server unsubscribe"}}}`)
		w.api("publish", `{"channel":"x","data":1}`)
		b.expect(`{"push":{"channel":"x","pub":{"data":1}}}`)
		w.api("disconnect", `{"user":"u","whitelist":[%q]}`, a.id)
		b.expectClose(3503)
		w.api("refresh", `{"user":"u","expire_at":%d}`, inSeconds(3))
		a.expect(`{"push":{"refresh":{"expires":true,"ttl":3}}}`).expectClose(3005)
	})
}

func TestCentrifugoRevocationReachesLiveConnections(t *testing.T) {
	runCentrifugo(t, openChannels, func(w centrifugoApp) {
		c := w.connect(`{"sub":"a","jti":"connection"}`)
		request := fmt.Sprintf(`{"channel":"$x","token":%q}`, w.token(`{"sub":"a","channel":"$x","jti":"subscription"}`))
		c.call("subscribe", request, `{}`)
		w.api("revoke_token", `{"uid":"subscription"}`)
		c.expect(`{"push":{"channel":"$x","unsubscribe":{"code":2501,"reason":"subscription expired"}}}`).refused("subscribe", request, 109)
		w.api("revoke_token", `{"uid":"connection"}`)
		c.expectClose(3005)
		w.dial("/connection/websocket").refused("connect", fmt.Sprintf(`{"token":%q}`, w.token(`{"sub":"a","jti":"connection"}`)), 109)
	})
}

func TestCentrifugoRepeatedSubscribeCallRenewsTheSubscription(t *testing.T) {
	runCentrifugo(t, openChannels, func(w centrifugoApp) {
		c := w.connect(`{"sub":"u"}`)
		w.api("subscribe", `{"user":"u","channel":"x","expire_at":%d}`, inSeconds(10))
		c.expect(`{"push":{"channel":"x","subscribe":{}}}`)
		w.api("subscribe", `{"user":"u","channel":"x","expire_at":%d}`, inSeconds(100))
		c.quiet(2 * time.Minute) // including the grace period
		c.expectClose(3006)
	})
}

func TestCentrifugoConnectionRateLimit(t *testing.T) {
	runCentrifugo(t, `{"client":{"connection_rate_limit":1}}`, func(w centrifugoApp) {
		w.dial("/connection/websocket")
		if r := w.request(http.MethodGet, "/connection/websocket", ""); r.StatusCode != http.StatusServiceUnavailable {
			w.T.Errorf("a second handshake within a second: %s", r.Status)
		}
		time.Sleep(time.Second) // fake time
		w.connect(`{"sub":"a"}`)
	})
}
