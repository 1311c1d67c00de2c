package conformance

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// webClients is about what clients other than SDKs send and read over HTTP, and about the next node that they ask.
func webClients() []check {
	return []check{
		{section: "7.3", name: "enveloped=false publishes the body as data", run: func(e *env) {
			name := e.name("plain")
			c := e.connect(1)
			c.attach(name)
			binary := m{"data": []byte{0xff, 0, 1}}
			if e.format == "json" {
				binary = m{"data": "/wAB", "encoding": "base64"}
			}
			for i, row := range []struct {
				contentType, body string
				want              m
			}{
				{"application/json", `{"some":"json"}`, m{"data": `{"some":"json"}`, "encoding": "json"}},
				{"application/cloudevents+json; charset=utf-8", `[1,"é"]`, m{"data": `[1,"é"]`, "encoding": "json"}},
				{"text/plain", "some plain text", m{"data": "some plain text"}},
				{"text/plain", `{"some":"json"}`, m{"data": `{"some":"json"}`}},
				{"application/octet-stream", "\xff\x00\x01", binary},
				{"application/x-www-form-urlencoded", "From=%2B1555&Body=hi", m{"data": "From=%2B1555&Body=hi"}},
				{"", "no type", m{"data": "no type"}},
				{"text/plain", "", m{"data": ""}},
			} {
				r := e.post(i, channelPath(name)+"/messages?enveloped=false", row.body, "Content-Type: "+row.contentType)
				e.is("channel", r.obj()["channel"], name)
				e.ok("messageId", r.obj().str("messageId") != "")
				got := c.hear(name)
				e.is("data of "+row.contentType, got["data"], row.want["data"])
				e.is("encoding of "+row.contentType, got["encoding"], row.want["encoding"])
				e.is("history", e.get(i+1, channelPath(name)+"/messages?limit=1").list()[0]["data"], row.want["data"])
			}
		}},
		{section: "7.3", name: "enveloped=false takes the other fields from headers and parameters", run: func(e *env) {
			name := e.name("fields")
			c := e.connect(0)
			c.attach(name)
			path := channelPath(name) + "/messages?enveloped=false"
			publisher := e.connect(1, "clientId=carol")
			as := "X-Ably-ClientId: " + base64.StdEncoding.EncodeToString([]byte("bób"))
			for _, row := range []struct {
				query   string
				headers []string
				want    m
			}{
				{"", []string{"X-Ably-Name: hook", "X-Ably-MessageId: one", "X-Ably-Encoding: json", as},
					m{"name": "hook", "id": "one", "encoding": "json", "clientId": "bób"}},
				{"&name=h%20k&messageId=two&encoding=json&clientId=b%C3%B3b", nil, m{"name": "h k", "id": "two", "encoding": "json", "clientId": "bób"}},
				{"&name=no", []string{"X-Ably-Name: yes"}, m{"name": "yes"}},
				{"", []string{"X-Ably-ConnectionKey: " + publisher.key()}, m{"connectionId": publisher.id(), "clientId": "carol"}},
				{"&connectionKey=" + url.QueryEscape(publisher.key()), nil, m{"connectionId": publisher.id(), "clientId": "carol"}},
			} {
				headers := append(row.headers, "Content-Type: text/plain")
				e.post(1, path+row.query, `"x"`, headers...)
				if row.want.has("id") {
					e.post(2, path+row.query, `"x"`, headers...) // is known and not published again
				}
				frame := c.hears(name)
				got := frame.all("messages")[0]
				e.is("data", got["data"], `"x"`)
				for field, want := range row.want {
					if field == "connectionId" { // of the frame, since all its messages have it in common
						e.is(field, frame[field], want)
					} else {
						e.is(field, got[field], want)
					}
				}
			}
			c.silent(message)
		}},
		{section: "7.3", name: "a body that its content type does not fit is refused", run: func(e *env) {
			path := channelPath(e.name("unfit")) + "/messages"
			e.refuses(e.rest(0, "POST", path+"?enveloped=false", "{some json", "Content-Type: application/json"), 40001, 400)
			e.refuses(e.rest(0, "POST", path+"?enveloped=false", "caf\xe9", "Content-Type: text/plain"), 40001, 400)
			e.refuses(e.rest(0, "POST", path+"?enveloped=false&name=%ff", "x", "Content-Type: text/plain"), 40003, 400)
			e.refuses(e.rest(0, "POST", path, "some=form", "Content-Type: application/x-www-form-urlencoded"), 40001, 400)
			e.is("messages", len(e.get(0, path).list()), 0)
		}},
		{section: "7.3", name: "a form is a message", run: func(e *env) {
			name := e.name("form")
			e.post(0, channelPath(name)+"/messages", "name=greeting&data=a+b%26c&clientId=bob", "Content-Type: application/x-www-form-urlencoded")
			got := e.get(1, channelPath(name)+"/messages").list()[0]
			e.is("name", got["name"], "greeting")
			e.is("data", got["data"], "a b&c")
			e.is("clientId", got["clientId"], "bob")
			e.post(0, channelPath(name)+"/messages", `{"data":"curl"}`, "Content-Type: application/x-www-form-urlencoded")
			e.is("data", e.get(1, channelPath(name)+"/messages").list()[0]["data"], "curl")
		}},
		{section: "7.1", name: "pages of any origin use all that clients are served", run: func(e *env) {
			const origin = "https://page.example"
			from := "Origin: " + origin
			get := []string{"/time", "/stats", "/events?limit=1", "/occupied", "/channels", channelPath(e.name("cors")), "/presence?channels=a", "/nothing", "/events?limit=x"}
			for i, path := range append(get, "/sse?channels=a&v=1.2", "/apps", "/messages", "/keys/a.b/requestToken") {
				r := e.rest(i, "OPTIONS", path, nil, from, "Authorization:", "Access-Control-Request-Method: GET", "Access-Control-Request-Headers: last-event-id")
				e.is("status of OPTIONS "+path, r.status, http.StatusNoContent)
				e.is("origin for "+path, r.header.Get("Access-Control-Allow-Origin"), origin)
				for _, name := range []string{"authorization", "last-event-id", "x-ably-name", "x-ably-clientid"} {
					e.ok(name+" for "+path, strings.Contains(strings.ToLower(r.header.Get("Access-Control-Allow-Headers")), name))
				}
			}
			for i, path := range get {
				r := e.rest(i, "GET", path, nil, from)
				e.is("origin of "+path, r.header.Get("Access-Control-Allow-Origin"), origin)
				e.ok("readable headers of "+path, strings.Contains(r.header.Get("Access-Control-Expose-Headers"), "X-Ably-Errorcode"))
				e.is("Vary of "+path, r.header.Values("Vary"), []string{"Origin"})
			}
		}},
		{section: "7.4", name: "a reply has the fields that were asked for, on every page", run: func(e *env) {
			name := e.name("shaped")
			e.post(0, channelPath(name)+"/messages", []m{text("a", "1"), text("b", "2"), text("c", "3")})
			items, pages := e.pages(channelPath(name)+"/messages", "limit=1&fields=name,version.timestamp", "Accept: application/json")
			e.is("pages", pages, 3)
			for i, one := range items {
				one := one.(m)
				e.is("name", one["name"], []string{"c", "b", "a"}[i])
				e.ok("nothing else: "+show(one), len(one) == 2 && len(one.obj("version")) == 1)
			}
			r := e.get(0, channelPath(name)+"/messages?limit=2&flatten=true&fields=data", "Accept: application/json")
			e.is("flat", r.body, m{"0.data": "3", "1.data": "2"})
		}},
		{section: "7.5", name: "an envelope has the links of a page by relation", run: func(e *env) {
			name := e.name("rel")
			e.post(0, channelPath(name)+"/messages", []m{text("a", ""), text("b", "")})
			r := e.get(1, channelPath(name)+"/messages?limit=1&envelope="+e.format).obj()
			e.ok("next", strings.HasPrefix(r.obj("rel").str("next"), "./messages?") && strings.HasPrefix(r.obj("rel").str("first"), "./messages?"))
			_, query, _ := strings.Cut(r.obj("rel").str("next"), "?")
			e.is("the next page", e.get(2, channelPath(name)+"/messages?"+query).list()[0]["name"], "a")
			e.ok("no links", !e.get(1, channelPath(name)+"?envelope="+e.format).obj().has("rel"))
		}},
		{section: "9.2", name: "a token request may come as text", run: func(e *env) {
			b, _ := json.Marshal(e.tokenRequest(keyAll, nil))
			r := e.post(0, "/keys/"+e.app.Keys[keyAll].KeyName+"/requestToken", b, "Content-Type: text/plain", "Authorization:")
			e.get(1, channelPath(e.name("text")), "Authorization: "+bearer(r.obj().str("token")))
		}},
		{section: "7.3", name: "the summary of one client's annotations, also where the whole lists only some clients", run: func(e *env) {
			name := "mutable:" + e.name("summary")
			path := channelPath(name) + "/messages/" + e.post(0, channelPath(name)+"/messages", text("a", "b")).obj().list("serials")[0].(string)
			var list []m
			for i := range 250 {
				list = append(list, m{"action": 0, "type": "reaction:distinct.v1", "name": "clientIds", "clientId": "c" + number(i)})
			}
			for _, one := range []m{
				{"type": "reaction:distinct.v1", "name": "+1"}, {"type": "claps:multiple.v1", "name": "x", "count": 3},
				{"type": "seen:flag.v1"}, {"type": "views:total.v1"}, {"type": "vote:unique.v1", "name": "yes"}, {"type": "vote:unique.v1", "name": "no"},
			} {
				list = append(list, one.but("action", 0, "clientId", "c240"))
			}
			list = append(list, m{"action": 0, "type": "claps:multiple.v1", "name": "x", "count": 2, "clientId": "c0"})
			e.post(1, path+"/annotations", list)
			one := m{"total": 1, "clientIds": []string{"c240"}, "clipped": true}
			want := m{
				"reaction:distinct.v1": m{"clientIds": one.but("total", 250), "+1": one}, "vote:unique.v1": m{"no": one}, "seen:flag.v1": one,
				"claps:multiple.v1": m{"x": m{"total": 5, "clientIds": m{"c240": 3}, "clipped": true, "totalUnidentified": 0, "totalClientIds": 2}},
			}
			e.is("summary", e.get(2, path+"/client-summary?forClientId=c240").body, want)
			e.is("own summary", e.get(2, path+"/client-summary", "Authorization: "+bearer(e.jwt(keyAll, m{"x-ably-clientId": "c240"}))).body, want)
			e.is("summary of nothing", e.get(0, path+"/client-summary?forClientId=nobody").body, m{})
			e.refuses(e.rest(0, "GET", path+"/client-summary", nil), 40012, 400)
			e.refuses(e.rest(0, "GET", path+"/client-summary?forClientId=*", nil), 40012, 400)
			e.refuses(e.rest(0, "GET", path+"/client-summary?forClientId=a", nil, "Authorization: "+basic(e.key(keyPublish))), 40160, 401)
			e.refuses(e.rest(0, "GET", channelPath(name)+"/messages/01726585978590-001@abcdefghij:001/client-summary?forClientId=a", nil), 40400, 404)
		}},
		{section: "10", name: "plain requests about members name the action", run: func(e *env) {
			name := e.name("plain")
			b := e.backend("channel.presence", m{"mode": "plain"})
			defer b.close()
			c := e.connect(0, b.connectByKey, "clientId=alice")
			c.attach(name)
			actions := []string{"enter", "update", "leave"}
			for i, number := range []int{2, 4, 3} {
				c.send(m{"action": presenceFrame, "channel": name, "msgSerial": i, "presence": []m{{"action": number, "data": actions[i]}}})
				c.expect(ack, "msgSerial", i)
			}
			for i, one := range b.got("three requests", func(list []heard) bool { return len(list) >= 3 }) {
				e.is("action", one.header.Get("X-Ably-Message-Action"), actions[i])
				e.is("name", one.header.Get("X-Ably-Message-Name"), actions[i])
				e.is("client", one.header.Get("X-Ably-Message-Client-Id"), "alice")
				e.is("connection", one.header.Get("X-Ably-Message-Connection-Id"), c.id())
				e.is("source", one.header.Get("X-Ably-Envelope-Source"), "channel.presence")
				e.is("Content-Type", one.header.Get("Content-Type"), "text/plain")
				e.is("payload", string(one.raw), actions[i])
			}
		}},
		{section: "12", name: "made up statistics are at every node once the request is answered", run: func(e *env) {
			a := e.post(0, "/apps", m{"keys": []m{{}}}, "Authorization:").obj()
			key := "Authorization: " + basic(a.all("keys")[0].str("keyStr"))
			for i, minute := range []string{"2025-02-03:15:03", "2025-02-03:15:04", "2025-02-03:16:05", "2025-02-04:15:06", "2025-03-01:00:00"} {
				made := m{"intervalId": minute, "inbound": m{"realtime": m{"messages": m{"count": 10, "data": 100}}}}
				e.post(i, "/stats", []m{made}, key)
				for node := range 3 {
					for _, unit := range []string{"month", "minute"} {
						var sum int64
						for _, one := range e.get(node, "/stats?end=2025-12&unit="+unit, key).list() {
							sum += one.obj("entries").int("messages.inbound.realtime.all.count")
						}
						e.is("messages by "+unit+" at node "+number(node), sum, 10*(i+1))
					}
				}
			}
		}},
		{section: "12", name: "members that an app begins with are at every node once the request is answered", run: func(e *env) {
			for node := range 3 {
				a := e.post(node, "/apps", m{"keys": []m{{}}, "channels": []m{
					{"name": "room", "presence": []m{{"clientId": "a", "data": "1"}, {"clientId": "b", "data": "2"}}},
					{"name": "hall", "presence": []m{{"clientId": "c", "data": "3"}}},
				}}, "Authorization:").obj()
				key := "Authorization: " + basic(a.all("keys")[0].str("keyStr"))
				for other := range 3 {
					e.is("members", len(e.get(other, "/channels/room/presence", key).list()), 2)
					e.is("members", len(e.get(other, "/channels/hall/presence", key).list()), 1)
				}
			}
		}},
		{section: "12", name: "what operators change is at every node once the request is answered", run: func(e *env) {
			s := e.shop(e.account())
			for node := range 3 {
				id := "n" + number(node)
				of := "/apps/" + s.id
				made := e.steer(node, "POST", of+"/keys", m{"id": id})
				e.steer(node, "POST", of+"/namespaces", m{"id": id, "mutable_messages": true})
				e.steer(node, "POST", of+"/rules", m{"id": id, "source": "channel.state", "channels": "^none$", "target": m{"url": "http://127.0.0.1:1/"}})
				e.steer(node, "PATCH", of+"/limits", m{"channels": m{"hard": 100 + node}})
				for other := range 3 {
					key := "Authorization: " + basic(made.str("key"))
					e.get(other, "/channels/a", key)
					serial := e.post(other, channelPath(id+":a")+"/messages", text("a", "b"), key).obj().list("serials")[0].(string)
					e.is("status", e.rest(other+1, "PATCH", channelPath(id+":a")+"/messages/"+serial, m{"action": 1, "data": "c"}, key).status, http.StatusOK)
					e.is("namespace", e.steer(other, "GET", of+"/namespaces/"+id, nil)["id"], id)
					e.is("rule", e.steer(other, "GET", of+"/rules/"+id, nil)["id"], id)
					e.is("limit", e.steer(other, "GET", of+"/limits", nil).obj("limits").obj("channels")["hard"], 100+node)
				}
				e.steer(node, "DELETE", of+"/rules/"+id, nil)
			}
		}},
		{section: "12", alone: true, name: "a rule tells of all that follows the answer to who made it", run: func(e *env) {
			b := e.backend("channel.message", m{})
			defer b.close()
			rules := "/apps/" + b.id + "/rules"
			url := e.steer(0, "GET", rules+"/"+b.rule, nil).obj("target")["url"]
			for i := range 9 {
				id, name := "more"+number(i), e.name("at-once")
				e.steer(i, "POST", rules, m{"id": id, "source": "channel.message", "channels": "^" + name, "target": m{"url": url, "format": "ably"}})
				b.rest(i+1, "POST", channelPath(name)+"/messages", text(id, ""))
				b.got("the message by "+id, func(list []heard) bool {
					return slices.ContainsFunc(items(list), func(it m) bool { return it["webhookId"] == id })
				})
				e.steer(i, "DELETE", rules+"/"+id, nil)
			}
		}},
	}
}
