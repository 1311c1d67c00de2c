package centrifugoclients

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"
)

const proxied = `{
"client":{"concurrency":4,"proxy":{
	"connect":{"enabled":true,"endpoint":"http://10.0.0.2:9000/connect"},
	"refresh":{"enabled":true,"endpoint":"http://10.0.0.2:9000/refresh"}}},
"rpc":{"proxy":{"endpoint":"http://10.0.0.2:9000/rpc","timeout":"20s"},"without_namespace":{"proxy_enabled":true}},
"channel":{
	"proxy":{
		"subscribe":{"endpoint":"http://10.0.0.2:9000/subscribe","include_connection_meta":true},
		"publish":{"endpoint":"http://10.0.0.2:9000/publish"},
		"sub_refresh":{"endpoint":"http://10.0.0.2:9000/sub_refresh"}},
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

func TestProxiesDecide(t *testing.T) {
	run(t, proxied, func(w *world) {
		connects := w.answer("/connect", always(`{"result":{"user":"ann","meta":{"m":1},"data":"hello","channels":["pushed"]}}`))
		subscribes := w.answer("/subscribe", always(`{"result":{"info":{"c":2}}}`))
		w.answer("/publish", always(`{"result":{"data":"changed"}}`))
		c := w.dial("/connection/websocket").call("connect", `{"name":"js"}`, `{"client":"ID","data":"hello","subs":{"pushed":{}},"ping":25,"pong":true}`)
		contains(w.T, <-connects, c.id, `"name":"js"`)
		c.call("subscribe", `{"channel":"x"}`, `{}`)
		contains(w.T, <-subscribes, c.id, `"user":"ann"`, `"meta":{"m":1}`)
		c.send(`{"id":2,"publish":{"channel":"x","data":1}}`).expect(`{"id":2,"publish":{}}`,
			`{"push":{"channel":"x","pub":{"data":"changed","info":{"user":"ann","client":"ID","chan_info":{"c":2}}}}}`)

		w.connect(`{"sub":"b"}`).call("subscribe", fmt.Sprintf(`{"channel":"x","token":%q}`, w.token(`{"sub":"b","channel":"x"}`)), `{}`)
		if len(connects)+len(subscribes) > 0 {
			w.Error("a proxy was asked although the client sent a token")
		}
	})
}

func TestProxiesRefresh(t *testing.T) {
	run(t, proxied, func(w *world) {
		refreshes, subRefreshes := w.answer("/refresh", extendOnce()), w.answer("/sub_refresh", extendOnce())
		w.answer("/subscribe", func() string { return fmt.Sprintf(`{"result":{"expire_at":%d}}`, inSeconds(5)) })
		token := fmt.Sprintf(`{"token":%q}`, w.token(`{"sub":"a","exp":%d}`, inSeconds(20)))
		c := w.dial("/connection/websocket").call("connect", token, `{"client":"ID","ping":25,"pong":true}`)
		w.connect(`{"sub":"a"}`).refused("refresh", token, 3501)
		c.call("subscribe", `{"channel":"x"}`, `{}`).quiet(13 * time.Second)
		c.expect(`{"push":{"channel":"x","unsubscribe":{"code":2501,"reason":"subscription expired"}}}`).expectClose(3005)
		if len(refreshes) != 2 || len(subRefreshes) != 2 {
			w.Errorf("%d refreshes and %d sub_refreshes, want 2 of each", len(refreshes), len(subRefreshes))
		}
	})
}

func TestSlowCallDelaysNoOtherCommand(t *testing.T) {
	run(t, proxied, func(w *world) {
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
