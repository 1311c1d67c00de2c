package centrifugotest

import (
	"fmt"
	"strings"
	"time"
)

type script struct {
	name  string
	steps []step
}

func scripts() []script {
	return []script{
		{"tokens", tokenScript()}, {"channels", channelScript()}, {"history", historyScript()}, {"users", userScript()},
		{"http-api", httpScript()}, {"grpc-api", grpcScript()}, {"proxies", proxyScript()}, {"transports", transportScript()},
	}
}

func raw(conn, body string) step { return step{conn: conn, body: body} }
func to(path, body string) step  { return step{path: path, body: body} }

func (s step) with(header ...string) step {
	s.header = append([]string{}, header...)
	return s
}

func tokenField(claims string) string { return fmt.Sprintf(`"token":%q`, sign(tokenSecret, claims)) }

func tokenScript() []step {
	later, earlier := time.Now().Add(time.Hour).Unix(), time.Now().Add(-time.Hour).Unix()
	return []step{
		raw("early", `"subscribe":{"channel":"a"}`),
		raw("forged", fmt.Sprintf(`"connect":{"token":%q}`, sign("other", `{"sub":"1"}`))),
		raw("garbage", `"connect":{"token":"a.b.c"}`),
		connect("numeric", `{"sub":1}`),
		connect("misused", `{"sub":"1","channel":"a"}`),
		connect("expired", fmt.Sprintf(`{"sub":"1","exp":%d}`, earlier)),
		connect("premature", fmt.Sprintf(`{"sub":"1","nbf":%d}`, later)),
		connect("unknown", `{"sub":"1","channels":["unknown:a"]}`),
		connect("eternal", fmt.Sprintf(`{"sub":"1","exp":%d,"expire_at":0}`, later)),
		connect("eternal", `{"sub":"1"}`),
		connect("unrelated", `{"sub":"1","client":7,"allow":true,"override":[],"b64data":"!","caps":["read"]}`),
		command("unrelated", "subscribe", "closed:u", tokenField(`{"sub":"1","channel":"closed:u","channels":7,"subs":"x","allow":true}`)),
		connect("long", fmt.Sprintf(`{"sub":"1","channels":[%q]}`, strings.Repeat("y", 300))),
		connect("listed", `{"sub":"1","channels":["closed:t","history:t"]}`),
		connect("pbsubs", `{"sub":"1","channels":["closed:ignored"],"subs":{"closed:t":{"data":{"hello":1}}}}`),
		publish("closed:t", `"data":1`).causes("listed", `"pub"`, "pbsubs", `"pub"`),
		connect("a", fmt.Sprintf(`{"sub":"1","exp":%d.5}`, later)),
		raw("a", `"refresh":{`+tokenField(fmt.Sprintf(`{"sub":"1","exp":%d}`, later+60))+`}`),
		command("a", "subscribe", "$closed:t", ""),
		command("a", "subscribe", "$closed:t", fmt.Sprintf(`"token":%q`, sign("other", `{"sub":"1","channel":"$closed:t"}`))),
		command("a", "subscribe", "$closed:t", tokenField(fmt.Sprintf(`{"sub":"1","channel":"$closed:t","exp":%d}`, earlier))),
		command("a", "subscribe", "$closed:t", tokenField(fmt.Sprintf(`{"sub":"1","channel":"$closed:t","exp":%d}`, later))),
		command("a", "sub_refresh", "$closed:t", tokenField(fmt.Sprintf(`{"sub":"1","channel":"$closed:t","exp":%d}`, later+60))),
		command("a", "subscribe", "closed:other", tokenField(`{"sub":"2","channel":"closed:other"}`)),
		connect("b", fmt.Sprintf(`{"sub":"1","exp":%d}`, later)),
		raw("b", `"refresh":{`+tokenField(fmt.Sprintf(`{"sub":"1","exp":%d}`, earlier))+`}`),
		connect("c", `{"sub":"1"}`),
		command("c", "subscribe", "closed:c", tokenField(fmt.Sprintf(`{"sub":"1","channel":"closed:c","exp":%d}`, later))),
		command("c", "sub_refresh", "closed:c", tokenField(fmt.Sprintf(`{"sub":"1","channel":"closed:c","exp":%d}`, earlier))).differsBy("`sub_refresh` with an expired token"),
	}
}

func channelScript() []step {
	steps := []step{connect("a", `{"sub":"7"}`), connect("anonymous", `{"sub":""}`), command("anonymous", "subscribe", "open", "")}
	for _, channel := range []string{"open", "open", "closed:a", "unknown:a", "user:#7,8", "user:#8", "regex:12", "regex:x", "é", strings.Repeat("x", 256), ":a", "[a]b", "x", "y", "closed:b", "unknown:b"} {
		steps = append(steps, command("a", "subscribe", channel, ""))
	}
	return append(steps,
		command("a", "publish", "open", `"data":{"text":"<é>"}`),
		command("a", "publish", "unsubscribed", `"data":1`),
		command("a", "publish", "open", ""),
		command("a", "presence", "open", ""),
		command("a", "history", "open", ""),
		command("a", "unsubscribe", "never", ""),
		publish("regex:12", `"data":1`),
		publish("é", `"data":1`),
		publish("open", `"data":{"a":`+"\n"+`1}`),
		publish("open", `"b64data":"AAE="`).causes("a", "").differsBy("A publication that is not JSON"),
		connect("b", `{"sub":"7"}`),
		command("b", "subscribe", "[meta]log", "").differsBy("Names that start with `[meta]`"),
		connect("c", `{"sub":"7"}`),
		raw("c", `"send":{"data":1}`),
		connect("d", `{"sub":"7"}`),
		command("d", "subscribe", "", ""),
		connect("e", `{"sub":"7"}`),
		raw("e", `"subscribe":{"channel":1}`),
	)
}

func historyScript() []step {
	const channel = "history:script"
	recoverFrom := func(conn string, offset int, epoch string) []step {
		return []step{
			command(conn, "subscribe", channel, fmt.Sprintf(`"recover":true,"offset":%d,"epoch":%q`, offset, epoch)), command(conn, "unsubscribe", channel, ""),
		}
	}
	steps := []step{connect("a", `{"sub":"1"}`), connect("pb", `{"sub":"2"}`), post("history", channel, "")}
	for i := range 7 {
		steps = append(steps, publish(channel, fmt.Sprintf(`"data":%d,"tags":{"even":"%t"}`, i, i%2 == 0)))
	}
	for offset := range 9 {
		steps = append(append(steps, recoverFrom("a", offset, "$epoch")...), recoverFrom("pb", offset, "other")...)
	}
	filtered := command("a", "subscribe", channel, `"recover":true,"offset":4,"tf":{"key":"even","cmp":"eq","val":"true"}`)
	filtered.channel = "" // The marker would not pass the filter.
	return append(steps,
		command("a", "subscribe", channel, `"recover":true,"offset":1,"flag":2`),
		filtered,
		publish(channel, `"data":7,"tags":{"even":"false"}`),
		publish(channel, `"data":8,"tags":{"even":"true"}`).causes("a", `"pub"`),
		command("a", "history", channel, `"limit":-1`),
		command("a", "unsubscribe", channel, ""),
		post("history_remove", channel, ""),
		post("history", channel, `"limit":-1`),
		publish(channel, `"data":9,"idempotency_key":"k"`),
		publish(channel, `"data":10,"idempotency_key":"k"`),
		publish(channel, `"data":11,"version":5,"version_epoch":"e"`),
		publish(channel, `"data":12,"version":4,"version_epoch":"e"`),
		publish(channel, `"data":13,"version":1,"version_epoch":"f"`),
		post("history", channel, `"limit":-1,"reverse":true`),
		post("history", channel, `"limit":2,"reverse":true,"since":{"offset":99}`).differsBy("`since` an offset beyond the end"),
		post("history", channel, `"limit":2,"reverse":true,"since":{"offset":0}`).differsBy("`since` offset 0"),
		publish(channel, `"data":14`),
		publish(channel, `"data":15,"version":1`).differsBy("A stale `version` after a publication without one"),
		publish("cache:script", `"data":1`),
		publish("cache:script", `"data":2`),
		command("a", "subscribe", "cache:script", ""),
		command("pb", "subscribe", "cache:script", `"recover":true`),
	)
}

func userScript() []step {
	listed := to("/api/channels", `{"pattern":"closed:{u,v}*"}`)
	listed.read = true
	return []step{
		connect("a", `{"sub":"u"}`), connect("pb", `{"sub":"u"}`), connect("other", `{"sub":"v"}`), connect("anonymous", `{"sub":""}`),
		to("/api/subscribe", `{"user":"u","channel":"closed:u","data":{"hello":1}}`).causes("a", `"subscribe"`, "pb", `"subscribe"`),
		to("/api/subscribe", `{"user":"","channel":"closed:v"}`).causes("anonymous", `"subscribe"`),
		to("/api/subscribe", `{"user":"absent","channel":"closed:u"}`),
		to("/api/subscribe", `{"user":"u","channel":"unknown:u"}`),
		to("/api/subscribe", `{"user":"u"}`),
		listed,
		to("/api/broadcast", `{"channels":["closed:u","unknown:u","","history:u"],"data":1}`).causes("a", `"pub"`, "pb", `"pub"`),
		to("/api/subscribe", `{"user":"v","channel":"history:u"}`).causes("other", `"subscribe"`),
		to("/api/subscribe", `{"user":"v","channel":"history:u"}`),
		raw("other", `"rpc":{"method":"ping"}`).differsBy("`subscribe` for a connection that already has the channel"),
		to("/api/unsubscribe", `{"user":"u","channel":"closed:u","client":"$a"}`).causes("a", `"unsubscribe"`),
		to("/api/refresh", fmt.Sprintf(`{"user":"v","expire_at":%d}`, time.Now().Add(time.Hour).Unix())).causes("other", `"refresh"`),
		to("/api/refresh", `{"user":"v","expired":true}`).causes("other", "closed"),
		to("/api/disconnect", `{"user":"u","whitelist":["$a"],"disconnect":{"code":4000,"reason":"custom"}}`).causes("pb", "closed"),
		raw("a", `"rpc":{"method":"ping"}`),
		to("/api/disconnect", `{"user":"u"}`).causes("a", "closed"),
		to("/api/block_user", `{"user":"blocked"}`).differsBy("`block_user`"),
	}
}

func httpScript() []step {
	const body, unknown = `{"channel":"a","data":1}`, `{"channel":"unknown:a","data":1}`
	transport := []string{"X-API-Key", apiKey, "X-Centrifugo-Error-Mode", "transport"}
	return []step{
		to("/api/publish", body).with(),
		to("/api/publish", body).with("X-API-Key", "wrong", "Authorization", "apikey "+apiKey),
		to("/api/publish", body).with("Authorization", "ApiKey "+apiKey),
		to("/api/publish?api_key="+apiKey, body).with(),
		to("/api/publish", ""), to("/api/publish", "{"), to("/api/publish", "{}"), to("/api/publish", "null"), to("/api/publish", `{"channel":1}`),
		to("/api/publish", `{"channel":"a"}`), to("/api/publish", `{"channel":"a","data":null}`), to("/api/publish", `{"channel":"a","b64data":"!"}`),
		to("/api/publish", unknown),
		to("/api/publish", unknown).with(transport...),
		to("/api/presence", body).with(transport...),
		to("/api/history", `{"channel":"history:h","since":{"offset":1,"epoch":"other"}}`).with(transport...),
		to("/api/broadcast", `{"data":1}`),
		to("/api/presence", `{"channel":"presence:empty"}`), to("/api/presence_stats", `{"channel":"presence:empty"}`),
		to("/api/channels", `{"pattern":"nothing*"}`),
		publish(strings.Repeat("x", 256), `"data":1`), post("history", "history:"+strings.Repeat("x", 2000), ""),
		to("//api/publish", body), to("/api//publish", body), to("/x/../api/publish", body),
		to("/api/rpc", `{"method":"x"}`), to("/api/rpc", `{}`),
		to("/api/batch", `{}`),
		to("/api/batch", `{"commands":[{"publish":`+body+`},{"publish":`+unknown+`},{},{"history":{"channel":"history:h"}}]}`),
		to("/api/batch", `{"parallel":true,"commands":[{"publish":{"channel":"history:h","data":1}},{"presence_stats":{"channel":"presence:empty"}}]}`),
		to("/api/batch", `{"commands":[{"publish":{"channel":1}}]}`),
		to("/api", `{"method":"publish","params":`+body+"}\n"+`{"id":2,"method":"history","params":{"channel":"history:h","limit":1}}`+"\n"+`{"params":`+unknown+"}\n"),
		to("/api", `{"method":5,"params":{"channel":"presence:empty"}}`),
		to("/api", `{"method":"publish","params":{"channel":1}}`),
		to("/api", `{"method":"nothing"}`), to("/api", `{"method":99}`), to("/api", ""),
		to("/api/channels", `{"pattern":"["}`).differsBy("invalid `pattern`"),
		to("/api/publish", `{"channel":"a","data":"`+strings.Repeat("x", 70000)+`"}`),
		to("/api/publish", `{"channel":"large","data":"`+strings.Repeat("x", 1<<20)+`"}`).differsBy("larger than the app's message size limit"),
	}
}

func grpcScript() []step {
	const channel = "history:grpc"
	on := func(channel, method, body string) step { return step{path: method, channel: channel, body: body} }
	publishRequest, unknown := message(1, channel, 2, `{"n":1}`, 5, message(1, "k", 2, "v")), message(1, "unknown:a", 2, "1")
	return []step{
		connect("a", `{"sub":"g","info":{"n":1}}`),
		command("a", "subscribe", channel, ""),
		command("a", "subscribe", "presence:grpc", ""),
		to("Publish", publishRequest).with("authorization", "apikey wrong"),
		on(channel, "Publish", publishRequest),
		on(channel, "Publish", message(1, channel, 3, "Mg==", 4, 1)),
		on(channel, "Publish", message(1, channel, 2, "3", 6, "key", 8, 2, 9, "e")),
		on(channel, "Broadcast", message(1, channel, 1, "unknown:a", 2, "4")),
		to("Publish", unknown),
		to("Publish", unknown).with("authorization", "apikey "+apiKey, "x-centrifugo-error-mode", "transport"),
		command("a", "publish", channel, `"data":5`),
		to("History", message(1, channel, 2, -1)),
		on(channel, "History", message(1, channel, 2, 1, 3, message(1, 3), 4, 1)),
		to("Presence", message(1, "presence:grpc")),
		to("PresenceStats", message(1, "presence:grpc")),
		{path: "Channels", body: message(1, "presence:grpc"), read: true},
		to("HistoryRemove", message(1, channel)),
		on(channel, "Batch", message(1, message(4, publishRequest), 1, message(4, unknown), 1, "", 1, message(10, message(1, "presence:grpc")))),
		to("Subscribe", message(1, "closed:grpc", 2, "g", 7, `{"n":2}`)).causes("a", `"subscribe"`),
		to("Unsubscribe", message(1, "closed:grpc", 2, "g")).causes("a", `"unsubscribe"`),
		to("Refresh", message(1, "g", 4, int(time.Now().Add(time.Hour).Unix()))).causes("a", `"refresh"`),
		to("Disconnect", message(1, "g", 2, message(1, 4100, 2, "bye"))).causes("a", "closed"),
	}
}

func proxyScript() []step {
	const hello = `"connect":{"name":"js","data":{"k":1},"headers":{"X-Emulated":"yes","Cookie":"forged"}}`
	rpc := func(method string) step { return raw("a", fmt.Sprintf(`"rpc":{"method":%q,"data":{"n":1}}`, method)) }
	return []step{
		raw("empty", hello).proxied(`{}`),
		raw("header", `"connect":{"subs":{"open":{}}}`).with("X-User", "h").proxied(`{}`),
		command("header", "subscribe", "user:#h", ""),
		raw("refused", hello).proxied(`{"error":{"code":403,"message":"no"}}`),
		raw("closed", hello).proxied(`{"disconnect":{"code":4500,"reason":"no"}}`),
		raw("created", hello).answered(201, `{"result":{"user":"1"}}`),
		raw("broken", hello).proxied(`<html>`),
		raw("mapped", hello).answered(401, ""),
		raw("limited", hello).answered(429, ""),
		raw("unknown", hello).proxied(`{"result":{"user":"1","channels":["unknown:a"]}}`),
		raw("pb", hello).proxied(`{"result":{"user":"","b64data":"eyJiIjoxfQ==","subs":{"closed:p":{"data":{"n":1}}}}}`),
		raw("a", hello).proxied(`{"result":{"user":"p","info":{"n":1},"meta":{"secret":1},"data":{"hi":1},"channels":["closed:p"]}}`),
		command("a", "subscribe", "proxied:a", `"data":{"n":1}`).proxied(`{"error":{"code":403,"message":"no"}}`),
		command("a", "subscribe", "proxied:a", "").answered(500, ""),
		command("a", "subscribe", "proxied:a", "").proxied(`{"result":{"info":{"c":1},"data":{"d":1},"override":{"force_recovery":{"value":true}}}}`),
		command("pb", "subscribe", "proxied:a", "").proxied(`{}`),
		command("a", "publish", "proxied:a", `"data":1`).proxied(`{}`),
		command("a", "publish", "proxied:a", `"data":2`).proxied(`{"result":{"data":{"replaced":true},"tags":{"k":"v"}}}`),
		command("a", "publish", "proxied:a", `"data":3`).proxied(`{"result":{"b64data":"NA==","skip_history":true}}`),
		command("a", "publish", "proxied:a", `"data":5`).proxied(`{"error":{"code":1000,"message":"spam","temporary":true}}`),
		post("history", "proxied:a", `"limit":-1`),
		rpc("sum").proxied(`{"result":{"data":{"sum":1}}}`),
		rpc("sum").proxied(`{}`),
		rpc("binary:sum").proxied(`{"result":{"b64data":"Mg=="}}`),
		rpc("grpc:sum").proxied(message(1, message(1, `{"sum":3}`))),
		rpc("grpc:sum").proxied(message(2, message(1, 1001, 2, "no", 3, 1))),
		rpc("off:sum"), rpc("unknown:sum"), rpc("ping"),
		command("a", "subscribe", "grpc:a", `"data":{"n":1}`).proxied(message(1, message(2, `{"c":2}`, 4, `{"d":2}`))),
		command("a", "publish", "grpc:a", `"data":6`).proxied(message(1, message(1, "7", 4, message(1, "k", 2, "v")))),
		command("a", "publish", "grpc:a", `"data":8`).proxied(message(3, message(1, 4502, 2, "out"))),
	}
}

func transportScript() (steps []step) {
	for _, conn := range []string{"sse", "http_stream", "uni_sse", "uni_http_stream", "uni_websocket"} {
		channel := "history:" + conn
		token := tokenField(fmt.Sprintf(`{"sub":%q,"channels":[%q]}`, conn, channel))
		steps = append(steps,
			raw(conn+"-forged", `"connect":{"token":"a.b.c"}`).causes(conn+"-forged", "closed"),
			publish(channel, `"data":1`),
			step{conn: conn, channel: channel, body: fmt.Sprintf(`"connect":{%s,"subs":{%q:{"recover":true,"epoch":"$epoch"},"open":{},"closed:t":{}}}`, token, channel)},
			publish(channel, `"data":2`).causes(conn, `"pub"`),
			to("/api/subscribe", fmt.Sprintf(`{"user":%q,"channel":"closed:t","data":3}`, conn)).causes(conn, `"subscribe"`),
			to("/api/unsubscribe", fmt.Sprintf(`{"user":%q,"channel":%q}`, conn, channel)).causes(conn, `"unsubscribe"`),
			to("/api/disconnect", fmt.Sprintf(`{"user":%q}`, conn)).causes(conn, "closed"),
		)
		if strings.HasPrefix(conn, "uni_") {
			steps = append(steps,
				connect(conn+"-expired", `{"sub":"1","exp":1}`).causes(conn+"-expired", "closed"),
				connect(conn+"-unknown", `{"sub":"1","channels":["unknown:a"]}`).causes(conn+"-unknown", "closed"),
				raw(conn+"-proxied", `"connect":{"data":{"k":1}}`).proxied(`{"error":{"code":103,"message":"no"}}`).causes(conn+"-proxied", "closed"),
			)
		}
	}
	return steps
}

// optionsScript runs with optionsConfig.
func optionsScript() []step {
	const everything = `"recoverable":true,"positioned":true,"join_leave":true,"delta":"fossil"`
	document := func(n int) string {
		return fmt.Sprintf(`"data":{"text":%q,"n":%d}`, strings.Repeat("a long text ", 20), n)
	}
	unmarked := func(s step) step { // Markers would be part of the deltas.
		s.channel = ""
		return s
	}
	later := time.Now().Add(time.Hour).Unix()
	return []step{
		connect("foreign", `{"sub":"1","aud":"other"}`),
		connect("unnamed", `{"sub":"","aud":"chat"}`),
		raw("anonymous", `"connect":{}`),
		raw("header", `"connect":{}`).with("X-User", "h"),
		connect("a", fmt.Sprintf(`{"sub":"1","aud":["x","chat"],"exp":%d}`, later)),
		connect("second", `{"sub":"1","aud":"chat"}`),
		connect("pb", `{"sub":"2","aud":"chat"}`), connect("late", `{"sub":"3","aud":"chat"}`),
		publish("personal:#1", `"data":1`).causes("a", `"pub"`),
		publish("unknown:a", `"data":1`),
		command("a", "subscribe", "$personal:x", tokenField(`{"sub":"1","channel":"$personal:x"}`)),
		command("a", "subscribe", "$personal:x", fmt.Sprintf(`"token":%q`, sign("other-secret", `{"sub":"1","channel":"$personal:x"}`))),
		command("anonymous", "subscribe", "optional:a", ""),
		command("a", "subscribe", "optional:a", everything).causes("a", `"join"`),
		command("pb", "subscribe", "optional:a", "").causes("a", `"join"`),
		command("a", "subscribe", "forbidden:a", everything),
		command("a", "subscribe", "forbidden:b", `"tf":{"key":"k","cmp":"ex"}`),
		publish("auto:a", `"data":1`),
		command("a", "subscribe", "auto:a", ""),
		unmarked(command("a", "subscribe", "delta:a", `"delta":"fossil"`)),
		unmarked(publish("delta:a", document(1))).causes("a", `"pub"`),
		unmarked(publish("delta:a", document(2))).causes("a", `"pub"`),
		unmarked(publish("delta:a", `"data":3`)).causes("a", `"pub"`),
		unmarked(command("late", "subscribe", "delta:a", `"delta":"fossil","recover":true`)),
		raw("a", `"refresh":{`+tokenField(`{"sub":"1","aud":"chat"}`)+`}`),
	}
}
