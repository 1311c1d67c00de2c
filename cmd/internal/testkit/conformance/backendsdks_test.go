package conformance

import (
	"net/url"
	"testing"
	"time"
)

const (
	rubyAgent   = "Ably-Agent: ably-ruby/1.2.8 ruby/3.3.0"
	pythonAgent = "Ably-Agent: ably-python/2.1.0 python/3.12.0"
	phpAgent    = "Ably-Agent: ably-php/1.1.10 php/8.3.0"
	version2    = "X-Ably-Version: 2"
)

// backendSDKs sends requests in the forms of the Ruby, Python and PHP SDKs, which neither Debian nor conda-forge packages.
func backendSDKs() []check {
	return []check{
		{section: "7.3", name: "ably-ruby publishes to /publish", run: rubyPublishes},
		{section: "7.3", name: "ably-ruby filters presence by client_id and connection_id", run: rubyFiltersPresence},
		{section: "7.3", name: "ably-python passes times in ISO 8601", run: pythonPassesTimes},
		{section: "9.2", name: "only the same nonce and timestamp is a replay", run: noncesOfSDKs},
		{section: "12", name: "presence fixtures keep their order in history", run: fixtureOrder},
		{section: "12", name: "both versions of stats return what was given", run: fixtureStats},
	}
}

func rubyPublishes(e *env) {
	name, s := e.name("ruby/a b"), e.connect(1)
	s.attach(name)
	path, id := channelPath(name)+"/publish", e.name("id")
	for range 2 { // a retry
		e.post(0, path, m{"name": "one", "data": "1", "id": id + ":0"}, rubyAgent, version2)
	}
	e.post(2, path+"?quickAck=true", []m{text("two", "2"), text("three", "3")}, rubyAgent, version2)
	e.is("first message", s.hear(name)["name"], "one")
	e.is("history", len(e.get(1, channelPath(name)+"/messages?direction=backwards&limit=100", rubyAgent, version2).list()), 3)
	e.refuses(e.rest(0, "POST", path, text("a", "b"), rubyAgent, "Authorization: "+bearer(e.jwt(keyAll, m{"x-ably-capability": `{"*":["subscribe"]}`}))), 40160, 401)
}

func rubyFiltersPresence(e *env) {
	name := e.name("ruby")
	for _, id := range []string{"ann", "bob"} {
		c := e.connect(0, "clientId="+id)
		c.attach(name)
		c.enters(name, member(enter, ""))
	}
	find := func(filter string) m {
		list := e.get(1, channelPath(name)+"/presence?limit=100&"+filter, rubyAgent, version2).list()
		e.is("members with "+filter, len(list), 1)
		return list[0]
	}
	e.is("client", find("connection_id=" + url.QueryEscape(find("client_id=bob").str("connectionId")))["clientId"], "bob")
}

func pythonPassesTimes(e *env) {
	path := channelPath(e.name("python")) + "/messages"
	e.post(0, path, text("early", ""))
	e.sleep(2)
	between := url.QueryEscape(time.Now().In(time.FixedZone("", 2*3600)).Format("2006-01-02T15:04:05-07:00"))
	e.sleep(2)
	e.post(0, path, text("late", ""))
	for bound, want := range map[string]string{"end": "early", "start": "late"} {
		list := e.get(1, path+"?"+bound+"="+between, pythonAgent).list()
		e.is("messages with "+bound, len(list), 1)
		e.is("message with "+bound, list[0]["name"], want)
	}
	e.get(1, "/stats?end="+between, pythonAgent)
	e.refuses(e.rest(1, "GET", path+"?end=yesterday", nil), 40003, 400)
}

func noncesOfSDKs(e *env) {
	path, now := "/keys/"+e.app.Keys[keyAll].KeyName+"/requestToken", time.Now().UnixMilli()
	nonce := "short-" + e.format
	e.post(0, path, e.tokenRequest(keyAll, m{"nonce": nonce, "timestamp": now}), "Authorization:", rubyAgent)
	later := e.tokenRequest(keyAll, m{"nonce": nonce, "timestamp": now + 1})
	e.post(1, path, later, "Authorization:", phpAgent)
	e.refuses(e.rest(2, "POST", path, later, "Authorization:", phpAgent), 40105, 401)
}

func TestLeaveOfAbsentClient(t *testing.T) {
	runPusher(t, nil, pusherCheck{"it does not remove the user, and counts as a message", func(e pusherEnv) {
		const name, channel = "presence-absent", "presence:absent"
		p, ably := e.join(0), e.connect(1, "key="+pusherRootKey)
		p.enter(name, pusherUser("ann"))
		ably.attach(channel)
		ably.enters(channel, member(leave, "ann", "data", "bye"))
		e.sleep(20)
		p.idle()
		e.hookedInOrder(name, "member", "member_added ann")

		e.control("PATCH", "/apps/demo/limits", `{"monthlyMessages":{"hard":1}}`, 200)
		e.trigger(name, "e", "x")
		e.sleep(90)
		ably.send(m{"action": presenceFrame, "channel": channel, "msgSerial": ably.serial, "presence": []m{member(leave, "ann", "data", "bye")}})
		e.is("code", ably.expect(nack, "msgSerial", ably.serial).obj("error")["code"], 40112)
	}})
}

// sandboxApp creates an app, and returns the header with its key.
func sandboxApp(e *env, channels ...m) string {
	app := e.post(0, "/apps", m{"keys": []m{{}}, "channels": append([]m{}, channels...)}, "Authorization:").obj()
	return "Authorization: " + basic(app.all("keys")[0].str("keyStr"))
}

func fixtureOrder(e *env) {
	var members []m
	var given, got []string
	for i := range 12 {
		given = append(given, "client-"+number(i*7%12))
		members = append(members, m{"clientId": given[i], "data": "x"})
	}
	key := sandboxApp(e, m{"name": "fixtures", "presence": members})
	for _, event := range e.get(1, "/channels/fixtures/presence/history?direction=forwards", key, phpAgent, version2).list() {
		got = append(got, event.str("clientId"))
	}
	e.is("order", got, given)
}

func fixtureStats(e *env) {
	key := sandboxApp(e)
	given := m{
		"persisted": m{"presence": m{"count": 3, "data": 300}}, "connections": m{"tls": m{"peak": 8, "opened": 5}},
		"apiRequests": m{"succeeded": 11, "failed": 2}, "tokenRequests": m{"succeeded": 7, "failed": 1},
	}
	e.post(0, "/stats", []m{given.but("intervalId", "1999-02-03:15:03"), given.but("intervalId", "1999-02-03:15:04")}, key)
	for unit, n := range map[string]int{"minute": 1, "hour": 2} {
		path := "/stats?end=1999-12&unit=" + unit
		nested := e.get(1, path, key, rubyAgent, version2).list()[0]
		e.is("persisted presence", nested.obj("persisted")["presence"], m{"count": 3 * n, "data": 300 * n})
		e.is("all persisted", nested.obj("persisted")["all"], m{"count": 3 * n, "data": 300 * n})
		e.is("connections", nested["connections"], m{"all": m{"peak": 8, "opened": 5 * n}, "tls": m{"peak": 8, "opened": 5 * n}})
		e.is("apiRequests", nested["apiRequests"], m{"succeeded": 11 * n, "failed": 2 * n})
		e.is("tokenRequests", nested["tokenRequests"], m{"succeeded": 7 * n, "failed": n})
		flat := e.get(2, path, key, pythonAgent).list()[0].obj("entries")
		for name, want := range map[string]int{
			"messages.persisted.presence.count": 3 * n, "messages.persisted.all.data": 300 * n, "connections.tls.peak": 8, "connections.all.opened": 5 * n,
			"apiRequests.other.succeeded": 11 * n, "apiRequests.tokenRequests.succeeded": 7 * n, "apiRequests.all.succeeded": 18 * n,
		} {
			e.is(name, flat[name], want)
		}
	}
}
