package conformance

import (
	"strings"
	"testing"

	"github.com/coder/websocket"
)

func TestPusherFrames(t *testing.T) {
	runPusher(t, nil,
		pusherCheck{"refusals follow the upgrade and have a code", pusherRefusals},
		pusherCheck{"Java", pusherJava},
		pusherCheck{"Swift", pusherSwift},
		pusherCheck{"malformed messages do not end the connection", pusherMalformed},
		pusherCheck{"subscriptions need a valid signature", pusherAuthorization},
		pusherCheck{"requests of one connection keep their order", pusherOrder},
		pusherCheck{"client events", pusherClientEvents},
		pusherCheck{"cache channels", pusherCache},
		pusherCheck{"sign-in and termination", pusherUsers},
		pusherCheck{"watchlists", pusherWatchlists},
		pusherCheck{"subscription counts and authorized connections", pusherStrict},
		pusherCheck{"exchange with Ably clients", pusherAndAbly},
	)
}

func pusherRefusals(e pusherEnv) {
	for _, c := range []struct {
		key, query, text string
		code             int
	}{
		{"unknown", "protocol=7", `"unknown"`, 4001}, {"key", "protocol=x", `"x"`, 4006}, {"key", "protocol=4", "version 4", 4007},
		{"key", "protocol=8", "version 8", 4007},
	} {
		app := e.backend(0)
		app.Key = c.key
		conn, err := app.Dial(e.t.Context(), c.query)
		e.must(err)
		p := e.follow(conn)
		p.expectError(c.code, c.text)
		e.is("close code", p.expectClose(), c.code)
	}
}

// The Java client speaks protocol 5, pings without data, sends client events as strings, and does not answer pusher:ping.
func pusherJava(e pusherEnv) {
	conn, err := e.backend(0).Dial(e.t.Context(), "client=java-client&protocol=5&version=2.4.4")
	e.must(err)
	e.must(conn.Established(e.t.Context()))
	java, other := e.follow(conn).subscribe("private-java"), e.join(1).subscribe("private-java")
	java.send("client-text", "private-java", `{"a": "b"}`)
	other.expectData("client-text", "private-java", `{"a": "b"}`)
	other.send("client-nothing", "private-java", nil)
	java.expectData("client-nothing", "private-java", "{}")
	e.sleep(130) // its activity timeout
	java.idle()
}

// The Swift client offers a subprotocol and sends ping frames. The test client enforces its requirements on data for every message.
func pusherSwift(e pusherEnv) {
	conn, err := e.backend(0).Dial(e.t.Context(), "client=pusher-websocket-swift&version=10.1.5&protocol=7", "pusher-channels-protocol-7")
	e.must(err)
	e.is("subprotocol", conn.Subprotocol(), "pusher-channels-protocol-7")
	e.must(conn.Established(e.t.Context()))
	swift := e.follow(conn)
	e.must(swift.Ping(e.t.Context()))
	swift.send("pusher:subscribe", "", map[string]any{"channel": "swift", "auth": "", "channel_data": nil})
	swift.expectData(pusherSubscribed, "swift", "{}")
}

func pusherMalformed(e pusherEnv) {
	p := e.join(0)
	for message, text := range map[string]string{
		"hello": "not valid JSON", "[]": "JSON object", "{}": "no event", `{"event":7}`: "field event",
		`{"event":"pusher:subscribe"}`: "not valid JSON", `{"event":"pusher:subscribe","data":{"channel":[]}}`: "field channel",
		`{"event":"pusher_internal:member_added","channel":"presence-x"}`: "unknown event",
		`{"event":"pusher:unsubscribe","data":{"channel":"#online"}}`:     "invalid channel name",
	} {
		e.must(p.Write(e.t.Context(), websocket.MessageText, []byte(message)))
		p.expectError(0, text)
	}
	for name, text := range map[string]string{"a b": "contains ' '", "#x": "contains '#'", strings.Repeat("x", 201): "the limit is 200"} {
		p.request(name, "")
		p.expectRefusal(name, text)
	}
	p.subscribe(strings.Repeat("x", 200)).subscribe("a_-=@,.;9")
}

func pusherAuthorization(e pusherEnv) {
	p, other, app := e.join(0), e.join(1), e.backend(0)
	for auth, text := range map[string]string{
		"": "KEY:SIGNATURE", "strict:" + app.Sign(p.SocketID+":private-a"): `the key "strict"`,
		"key:" + app.Sign(other.SocketID+":private-a"): "invalid signature", "key:" + app.Sign(p.SocketID+":private-b"): "invalid signature",
	} {
		p.send("pusher:subscribe", "", map[string]string{"channel": "private-a", "auth": auth})
		p.expectRefusal("private-a", text)
	}
	auth := "key:" + app.Sign(p.SocketID+":presence-a:"+pusherUser("me"))
	p.send("pusher:subscribe", "", map[string]string{"channel": "presence-a", "auth": auth, "channel_data": pusherUser("admin")})
	p.expectRefusal("presence-a", "invalid signature")
	p.request("presence-a", "")
	p.expectRefusal("presence-a", "needs channel_data")
	p.request("presence-a", `{"user_id":true}`)
	p.expectRefusal("presence-a", "neither a string nor a number")
	e.trigger("private-a", "secret", "x")
	p.idle()
}

func pusherOrder(e pusherEnv) {
	p := e.join(0).subscribe("order")
	p.request("order", "")
	p.expectError(0, "already subscribed")
	e.answered(200, `{"occupied":true,"subscription_count":1}`)(e.get("/channels/order", map[string]string{"info": "subscription_count"}))
	p.unsubscribe("order")
	p.subscribe("order")
	e.trigger("order", "once", "1")
	p.expectData("once", "order", "1")
	p.unsubscribe("order")
	p.idle()
	e.trigger("order", "never", "2")
	p.idle()
}

func pusherClientEvents(e pusherEnv) {
	a, b := e.join(0), e.join(1)
	a.enter("presence-talk", pusherUser("ann"))
	b.enter("presence-talk", pusherUser("bob"))
	a.expect(pusherAdded, "presence-talk")
	forged := `{"event":"client-typing","channel":"presence-talk","data":{"n": 1},"user_id":"admin"}`
	e.must(a.Write(e.t.Context(), websocket.MessageText, []byte(forged)))
	got := b.expect("client-typing", "presence-talk")
	e.is("data and user", []string{got.Data, got.UserID}, []string{`{"n": 1}`, "ann"})
	e.answered(200, "{}")(e.post("/events", `{"name":"client-from-api","channel":"presence-talk","data":"x","socket_id":"`+a.SocketID+`"}`))
	b.expect("client-from-api", "presence-talk")
	a.idle()
	hook := e.hooked("presence-talk", "client_event", 1)[0]
	e.is("webhook", []string{hook.Event, hook.Data, hook.SocketID, hook.UserID}, []string{"client-typing", `{"n": 1}`, a.SocketID, "ann"})

	a.subscribe("talk").subscribe("private-encrypted-talk")
	b.subscribe("talk").subscribe("private-talk")
	for _, c := range [][3]string{
		{"client-x", "talk", "not a private or presence"}, {"client-x", "private-talk", "not subscribed"},
		{"my-client-x", "presence-talk", "unknown event"}, {"client-x", "private-encrypted-talk", "encrypted"},
	} {
		a.send(c[0], c[1], "x")
		a.expectError(0, c[2])
	}
	a.send("client-large", "presence-talk", strings.Repeat("x", 70_000))
	a.expectError(0, "the limit is 65536")
	b.idle()
}

func pusherCache(e pusherEnv) {
	const name = "private-cache-price"
	a, b := e.join(0), e.join(1)
	a.request(name, "")
	b.request(name, "")
	for _, p := range []*pusherPeer{a, b} {
		p.expectData(pusherSubscribed, name, "{}")
		p.expectData("pusher:cache_miss", name, "{}")
	}
	e.sleep(2)
	e.hooked(name, "cache_miss", 1)
	e.answered(200, `{"cache":null,"occupied":true}`)(e.get("/channels/"+name, map[string]string{"info": "cache"}))
	e.trigger(name, "price", "1")
	e.trigger(name, "price", "2")
	a.send("client-bid", name, "3")
	b.expectData("price", name, "1")
	b.expectData("price", name, "2")
	b.expectData("client-bid", name, "3")
	e.hooked(name, "client_event", 1)
	e.trigger("presence-cache-price", "price", "4")
	a.CloseNow()
	b.CloseNow()

	e.sleep(4 * 60) // longer than ordinary messages are retained and idle channels stay open
	late := e.join(2).subscribe(name)
	late.expectData("price", name, "2")
	late.enter("presence-cache-price", pusherUser("ann"))
	late.expectData("price", "presence-cache-price", "4")
	late.idle()
	_, body, _ := e.get("/channels/"+name, map[string]string{"info": "cache"})
	e.ok("the cache attribute has the data and the remaining time: "+body, strings.HasPrefix(body, `{"cache":{"data":"2","ttl":15`))
	e.hooked(name, "cache_miss", 1)
}

func pusherUsers(e pusherEnv) {
	const id, channel = "a|b c", "#server-to-user-a|b c"
	anonymous, other := e.join(0), e.join(1).signIn(`{"id":"other"}`)
	for _, p := range []*pusherPeer{anonymous, other} {
		p.request(channel, "")
		p.expectRefusal(channel, "signed in as that user")
	}
	anonymous.send("pusher:signin", "", map[string]string{"auth": "key:00", "user_data": `{"id":"a|b c"}`})
	anonymous.expectError(4009, "invalid signature")
	e.must(other.SignIn(e.t.Context(), `{"id":"a|b c"}`))
	other.expectError(4009, "already signed in")

	first, second := e.join(0).signIn(`{ "id": "a|b c", "user_info": {"n":1} }`).subscribe(channel), e.join(1).signIn(`{"id":"a|b c"}`)
	e.trigger(channel, "hello", "you")
	first.expectData("hello", channel, "you")
	e.is("member of a signed-in connection", string(first.enter("presence-signed", "")[id]), `{"n":1}`)

	// Node signs the path before it is escaped.
	app := e.backend(2)
	query := app.SignedQuery("POST", "/apps/4711/users/a|b c/terminate_connections", nil, "{}")
	e.answered(200, "{}")(app.Request(e.t.Context(), "POST", "/apps/4711/users/a%7Cb%20c/terminate_connections?"+query, "{}"))
	e.is("close codes", []int{first.expectClose(), second.expectClose()}, []int{4009, 4009})
	anonymous.idle()
	other.idle()
}

func pusherWatchlists(e pusherEnv) {
	expect := func(p *pusherPeer, state, id string) {
		p.expectData("pusher_internal:watchlist_events", "", `{"events":[{"name":"`+state+`","user_ids":["`+id+`"]}]}`)
	}
	watcher := e.join(0).signIn(`{"id":"watcher","watchlist":["7"]}`)
	expect(watcher, "offline", "7")
	phone := e.join(1).signIn(`{"id":"7"}`)
	expect(watcher, "online", "7")
	laptop := e.join(2).signIn(`{"id":"7","watchlist":["watcher"]}`)
	expect(laptop, "online", "watcher")
	e.sleep(1)
	phone.CloseNow()
	watcher.idle()
	laptop.CloseNow()
	expect(watcher, "offline", "7")

	var ids []string
	for i := range 101 {
		ids = append(ids, number(1000+i))
	}
	greedy := e.join(0).signIn(`{"id":"greedy","watchlist":["` + strings.Join(ids, `","`) + `"]}`)
	greedy.expectError(4302, "101 users")
	for range 100 {
		greedy.expect("pusher_internal:watchlist_events", "")
	}
	greedy.idle()
}

func pusherStrict(e pusherEnv) {
	const count, name = "pusher_internal:subscription_count", "private-counted"
	lurker, a := e.joinApp(e.strict(0)), e.joinApp(e.strict(0)).subscribe(name)
	lurker.request("news", "")
	lurker.expectRefusal("news", "pusher.public_channels")
	a.expectData(count, name, `{"subscription_count":1}`)
	b := e.joinApp(e.strict(1)).subscribe(name)
	b.expectData(count, name, `{"subscription_count":2}`)
	a.expectData(count, name, `{"subscription_count":2}`)
	a.send("client-x", name, "x")
	a.expectError(0, "pusher.client_events")
	e.is("close code without authorization", lurker.expectClose(), 4009)
	e.trigger(name, "of another app", "x")
	a.idle()
	hooks := e.hooks.of(name, "")
	e.ok("the last webhook has the count", len(hooks) > 0 && hooks[len(hooks)-1].SubscriptionCount == 2)
}

func pusherAndAbly(e pusherEnv) {
	const name, channel = "presence-room;1", "presence:room:1"
	ably, p := e.connect(0, "key="+pusherRootKey), e.join(1)
	ably.attach(channel)
	ably.enters(channel, member(enter, "ann", "data", "away"))
	ably.sees(channel)
	e.is("data of an Ably member", string(p.enter(name, `{"user_id":7,"user_info":{"a":1}}`)["ann"]), `"away"`)
	seen := ably.sees(channel)
	e.is("Pusher member", []string{seen.str("clientId"), seen.str("data"), seen.str("encoding")}, []string{"7", `{"a":1}`, "json"})

	p.send("client-hi", name, map[string]int{"n": 1})
	received := ably.hear(channel)
	e.is("client event", []string{received.str("name"), received.str("clientId"), received.str("encoding")}, []string{"client-hi", "7", "json"})
	ably.enters(channel, member(update, "ann", "data", "back"))
	ably.publish(channel, text(pusherAdded, "forged"), m{"name": "binary", "data": "AA==", "encoding": "base64"}, text("one", "1"), m{"data": "2"})
	p.expectData("one", name, "1")
	p.expectData("message", name, "2")

	// Only a signature reaches a channel outside Pusher's namespaces.
	p.subscribe("orders").subscribe("private-ablyroot-orders")
	ably.publish("orders", text("order", "3"))
	p.expectData("order", "private-ablyroot-orders", "3")
	p.idle()
}
