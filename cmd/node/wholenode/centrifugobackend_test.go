package wholenode

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

const proxied = `{
"client":{"concurrency":4,"proxy":{
	"connect":{"enabled":true,"endpoint":"http://` + nodetest.BackendAddr + `/connect"},
	"refresh":{"enabled":true,"endpoint":"http://` + nodetest.BackendAddr + `/refresh"}}},
"rpc":{"proxy":{"endpoint":"http://` + nodetest.BackendAddr + `/rpc","timeout":"20s"},"without_namespace":{"proxy_enabled":true}},
"channel":{
	"proxy":{
		"subscribe":{"endpoint":"http://` + nodetest.BackendAddr + `/subscribe","include_connection_meta":true},
		"publish":{"endpoint":"http://` + nodetest.BackendAddr + `/publish"},
		"sub_refresh":{"endpoint":"http://` + nodetest.BackendAddr + `/sub_refresh"}},
	"without_namespace":{"subscribe_proxy_enabled":true,"publish_proxy_enabled":true,"sub_refresh_proxy_enabled":true}}}`

func always(response string) func() string { return func() string { return response } }

// extendOnce extends by ten seconds, and then reports expiry.
func extendOnce() func() string {
	var calls atomic.Int32
	return func() string {
		if calls.Add(1) == 1 {
			return fmt.Sprintf(`{"result":{"expire_at":%d}}`, inSeconds(10))
		}
		return `{"result":{"expired":true}}`
	}
}

func TestCentrifugoProxiesDecide(t *testing.T) {
	runCentrifugo(t, proxied, func(w centrifugoApp) {
		connects := w.answer("/connect", always(`{"result":{"user":"ann","meta":{"m":1},"data":"hello","channels":["pushed"]}}`))
		subscribes := w.answer("/subscribe", always(`{"result":{"info":{"c":2}}}`))
		w.answer("/publish", always(`{"result":{"data":"changed"}}`))
		c := w.dial("/connection/websocket").call("connect", `{"name":"js"}`, `{"client":"ID","data":"hello","subs":{"pushed":{}},"ping":25,"pong":true}`)
		w.Expect(<-connects, c.id, `"name":"js"`)
		c.call("subscribe", `{"channel":"x"}`, `{}`)
		w.Expect(<-subscribes, c.id, `"user":"ann"`, `"meta":{"m":1}`)
		c.send(`{"id":2,"publish":{"channel":"x","data":1}}`).expect(`{"id":2,"publish":{}}`,
			`{"push":{"channel":"x","pub":{"data":"changed","info":{"user":"ann","client":"ID","chan_info":{"c":2}}}}}`)

		w.connect(`{"sub":"b"}`).call("subscribe", fmt.Sprintf(`{"channel":"x","token":%q}`, w.token(`{"sub":"b","channel":"x"}`)), `{}`)
		if len(connects)+len(subscribes) > 0 {
			w.T.Error("a proxy was asked although the client sent a token")
		}
	})
}

func TestCentrifugoProxiesRefresh(t *testing.T) {
	runCentrifugo(t, proxied, func(w centrifugoApp) {
		refreshes, subRefreshes := w.answer("/refresh", extendOnce()), w.answer("/sub_refresh", extendOnce())
		w.answer("/subscribe", func() string { return fmt.Sprintf(`{"result":{"expire_at":%d}}`, inSeconds(5)) })
		token := fmt.Sprintf(`{"token":%q}`, w.token(`{"sub":"a","exp":%d}`, inSeconds(20)))
		c := w.dial("/connection/websocket").call("connect", token, `{"client":"ID","ping":25,"pong":true}`)
		w.connect(`{"sub":"a"}`).refused("refresh", token, 3501)
		c.call("subscribe", `{"channel":"x"}`, `{}`).quiet(13 * time.Second)
		c.expect(`{"push":{"channel":"x","unsubscribe":{"code":2501,"reason":"subscription expired"}}}`).expectClose(3005)
		if len(refreshes) != 2 || len(subRefreshes) != 2 {
			w.T.Errorf("%d refreshes and %d sub_refreshes, want 2 of each", len(refreshes), len(subRefreshes))
		}
	})
}

func TestCentrifugoSlowCallDelaysNoOtherCommand(t *testing.T) {
	runCentrifugo(t, proxied, func(w centrifugoApp) {
		release := make(chan struct{})
		w.answer("/rpc", func() string {
			<-release
			return `{"result":{"data":42}}`
		})
		c := w.connect(`{"sub":"a"}`).send(`{"id":2,"rpc":{"method":"slow"}}`)
		c.refused("subscribe", `{"channel":"x"}`, 100) // the backend answers 404
		close(release)
		c.expect(`{"id":2,"rpc":{"data":42}}`)
	})
}

func TestCentrifugoPublishProxyRunsBetweenTheGatewaysChecksAndTheRules(t *testing.T) {
	rule := config.Rule{ID: "check", Source: "channel.before_publish", Target: config.Target{URL: "http://" + nodetest.BackendAddr + "/hook"}}
	runCentrifugo(t, strings.Replace(strings.Replace(proxied, `"concurrency":4,`, "", 1), "{", `{"websocket":{"message_size_limit":2000000},`, 1), func(w centrifugoApp) {
		answers := make(chan string, 1)
		proxy, hook := w.answer("/publish", func() string { return <-answers }), w.answer("/hook", always(`{"action":"reject","reason":"rude"}`))
		c := w.connect(`{"sub":"a"}`)
		c.refused("publish", fmt.Sprintf(`{"channel":"x","data":%q}`, strings.Repeat("x", 1<<20)), 106)
		if len(proxy) > 0 {
			w.T.Error("the proxy was asked about an oversized publication")
		}
		answers <- `{"error":{"code":1000,"message":"later","temporary":true}}`
		c.send(`{"id":2,"publish":{"channel":"x","data":1}}`).expect(`{"id":2,"error":{"code":1000,"message":"later","temporary":true}}`)
		answers <- `{"result":{"data":"replaced"}}`
		c.refused("publish", `{"channel":"x","data":1}`, 422)
		w.Expect(<-hook, `"data":"replaced"`)
		answers <- `{"disconnect":{"code":4500,"reason":"out"}}`
		c.send(`{"id":2,"publish":{"channel":"x","data":1}}` + "\n" + `{"id":3,"publish":{"channel":"x","data":2}}`).expectClose(4500)
		if len(proxy) != 3 || len(hook) != 0 {
			w.T.Errorf("the proxy got %d requests and the rule %d more, want 3 and 0", len(proxy), len(hook))
		}
	}, rule)
}

func TestCentrifugoSlowProxyDelaysOnlyItsConnections(t *testing.T) {
	runCentrifugo(t, strings.NewReplacer(`/subscribe"`, `/subscribe","timeout":"40s"`, `/publish"`, `/publish","timeout":"40s"`).Replace(proxied), func(w centrifugoApp) {
		for _, path := range []string{"/subscribe", "/publish"} {
			w.answer(path, func() string {
				time.Sleep(35 * time.Second) // longer than a ping and its timeout
				return `{}`
			})
		}
		subscriber, publisher := w.connect(`{"sub":"a"}`), w.connect(`{"sub":"b"}`)
		subscriber.send(`{"id":2,"subscribe":{"channel":"slow"}}`)
		publisher.send(`{"id":2,"publish":{"channel":"other","data":1}}`)
		began := time.Now()
		bystander := w.connect(`{"sub":"c","channels":["x"]}`)
		w.api("publish", `{"channel":"x","data":1}`)
		if bystander.expect(`{"push":{"channel":"x","pub":{"data":1}}}`); time.Since(began) > 5*time.Second {
			w.T.Errorf("another client waited for %v of fake time", time.Since(began))
		}
		subscriber.expect(`{"id":2,"subscribe":{}}`).quiet(time.Minute)
		publisher.expect(`{"id":2,"publish":{}}`).quiet(time.Second)
	})
}

func TestCentrifugoFailingRefreshProxyKeepsTheConnection(t *testing.T) {
	runCentrifugo(t, proxied, func(w centrifugoApp) {
		refreshes := w.answer("/refresh", always(`<html>`))
		w.connect(`{"sub":"a","exp":%d}`, inSeconds(10)).quiet(100 * time.Second)
		if len(refreshes) != 2 {
			w.T.Errorf("%d refreshes, want one at the expiry and one a minute later", len(refreshes))
		}
	})
}

func TestCentrifugoVacatedEventDelay(t *testing.T) {
	rule := config.Rule{ID: "state", Source: "channel.state", Target: config.Target{URL: "http://" + nodetest.BackendAddr + "/state", Format: "centrifugo"}}
	runCentrifugo(t, `{"channel":{"vacated_event_delay":"40s"}}`, func(w centrifugoApp) {
		events := w.answer("/state", always(`{"result":{}}`))
		c := w.connect(`{"sub":"a","channels":["x"]}`)
		w.Expect(<-events, `"type":"occupied"`)
		left := time.Now()
		c.call("unsubscribe", `{"channel":"x"}`, `{}`)
		if w.Expect(<-events, `"type":"vacated"`); time.Since(left).Round(10*time.Second) != 40*time.Second {
			w.T.Errorf("vacated came after %v of fake time", time.Since(left))
		}
	}, rule)
}
