package conformance

import (
	"fmt"
	"net/url"
	"strings"
)

// rooms is about the messages of chat rooms, as Chat SDKs send and read them over REST.
func rooms() []check {
	roomPath := func(room string) string { return "/chat/v4/rooms/" + url.PathEscape(room) + "/messages" }
	pathOf := func(room, serial string) string { return roomPath(room) + "/" + url.PathEscape(serial) }
	empty := func(o m, keys ...string) bool {
		for _, key := range keys {
			if len(o.obj(key)) > 0 {
				return false
			}
		}
		return true
	}
	// as is the header of a client with an id and perhaps a capability for all channels.
	as := func(e *env, who string, ops ...string) string {
		claims := m{"x-ably-clientId": who}
		if len(ops) > 0 {
			claims["x-ably-capability"] = `{"*":["` + strings.Join(ops, `","`) + `"]}`
		}
		return "Authorization: " + bearer(e.jwt(keyAll, claims))
	}
	// same compares a message that a request returned with what is read. Times may differ by the milliseconds by which serials
	// run ahead of the clock.
	same := func(e *env, what string, got, want m) {
		timeless := func(o m) m {
			return o.but("timestamp", nil, "version", o.obj("version").but("timestamp", nil))
		}
		e.is(what, timeless(got), timeless(want))
		for _, d := range []int64{got.int("timestamp") - want.int("timestamp"), got.obj("version").int("timestamp") - want.obj("version").int("timestamp")} {
			e.ok("the same time: "+show(got)+" "+show(want), -20 <= d && d <= 20)
		}
	}
	send := func(e *env, node int, room, who, text string) m {
		return e.post(node, roomPath(room), m{"text": text}, as(e, who)).obj()
	}
	return []check{
		{section: "4.10", name: "a message of a room is sent, heard and read", run: func(e *env) {
			room := e.name("room /1")
			s := e.connect(1)
			s.attach(room + "::$chat")
			body := m{"text": "a < b & c 👍", "metadata": m{"n": 1.5, "deep": []any{m{"a": nil}}}, "headers": m{"lang": "en", "n": 2, "on": true}}
			r := e.rest(0, "POST", roomPath(room), body, as(e, "alice"))
			e.is("status", r.status, 201)
			sent := r.obj()
			heard := s.hear(room + "::$chat")
			e.is("name", heard["name"], "chat.message")
			e.is("serial", heard["serial"], sent["serial"])
			e.is("clientId", heard["clientId"], "alice")
			e.is("headers", heard["extras"], m{"headers": body["headers"]})
			read := e.get(2, pathOf(room, sent.str("serial"))).obj()
			same(e, "what is read", read, sent)
			for key, want := range body {
				e.is(key, read[key], want)
			}
			e.is("action", read["action"], "message.create")
			e.is("version", read["version"], m{"serial": sent["serial"], "timestamp": heard["timestamp"]})
			e.is("reactions", read["reactions"], m{"unique": m{}, "distinct": m{}, "multiple": m{}})
		}},
		{section: "4.10", name: "an update replaces all of a message, a delete empties it", run: func(e *env) {
			room := e.name("room")
			sent := e.post(0, roomPath(room), m{"text": "one", "metadata": m{"a": 1}, "headers": m{"b": 2}}, as(e, "alice")).obj()
			serial := sent.str("serial")
			s := e.connect(1)
			s.attach(room + "::$chat")
			r := e.rest(2, "PUT", pathOf(room, serial), m{"message": m{"text": "two"}, "description": "typo", "metadata": m{"why": "x"}}, as(e, "bob"))
			e.is("status", r.status, 200)
			updated := r.obj()
			e.is("text", updated["text"], "two")
			e.is("author", updated["clientId"], "alice")
			e.is("action", updated["action"], "message.update")
			e.ok("neither metadata nor headers", empty(updated, "metadata", "headers"))
			version := updated.obj("version")
			e.is("by", version["clientId"], "bob")
			e.is("description", version["description"], "typo")
			e.is("metadata", version["metadata"], m{"why": "x"})
			heard := s.hear(room + "::$chat")
			e.is("version heard", heard.obj("version")["serial"], version["serial"])
			same(e, "what is read", e.get(0, pathOf(room, serial)).obj(), updated)
			deleted := e.rest(0, "POST", pathOf(room, serial)+"/delete", m{"description": "gone"}, as(e, "alice")).obj()
			e.is("action", deleted["action"], "message.delete")
			e.is("text", deleted["text"], "")
			e.is("action heard", s.hear(room + "::$chat")["action"], deleteAction)
			same(e, "what is read", e.get(1, pathOf(room, serial)).obj(), deleted)
			versions := e.get(2, pathOf(room, serial)+"/versions").list()
			e.is("versions", len(versions), 3)
			for i, text := range []string{"one", "two", ""} {
				e.is("text of a version", versions[i]["text"], text)
			}
			e.is("status of a delete without a body", e.rest(0, "POST", pathOf(room, serial)+"/delete", nil).status, 200)
		}},
		{section: "4.10", name: "history of a room, in pages, up to a serial", run: func(e *env) {
			room := e.name("room")
			c := e.connect(0, "clientId=alice")
			var serials []any
			for i := range 5 {
				serials = append(serials, send(e, i%3, room, "alice", number(i))["serial"])
				c.publish(room+"::$chat", text("another name", "")) // is no message of the room
			}
			attached := e.connect(1).attach(room + "::$chat")
			send(e, 0, room, "alice", "later")
			texts := func(items []any) (all string) {
				for _, item := range items {
					all += item.(m).str("text")
				}
				return all
			}
			items, pages := e.pages(roomPath(room), "limit=2&direction=forwards")
			e.is("forwards", texts(items), "01234later")
			e.is("pages", pages, 3)
			items, _ = e.pages(roomPath(room), "limit=2")
			e.is("backwards", texts(items), "later43210")
			items, _ = e.pages(roomPath(room), "limit=3&fromSerial="+url.QueryEscape(attached.str("channelSerial")))
			e.is("before the attachment", texts(items), "43210")
			at, _, _ := strings.Cut(serials[2].(string), "@")
			items, _ = e.pages(roomPath(room), "fromSerial="+url.QueryEscape(at+"@x"))
			e.is("up to a message", texts(items), "210")
		}},
		{section: "4.10", name: "reactions to a message of a room", run: func(e *env) {
			room := e.name("room")
			serial := send(e, 0, room, "alice", "x").str("serial")
			path := pathOf(room, serial) + "/reactions"
			react := func(node int, who, kind, name string, more ...any) {
				e.is("status", e.rest(node, "POST", path, with(m{"type": kind, "name": name}, more), as(e, who)).status, 201)
			}
			reactions := func() m { return e.get(1, pathOf(room, serial)).obj().obj("reactions") }
			react(0, "alice", "unique", "👍")
			react(1, "alice", "unique", "❤️")
			react(1, "bob", "distinct", "👍")
			react(2, "bob", "distinct", "❤️")
			react(2, "bob", "multiple", "👏", "count", 3)
			react(0, "alice", "multiple", "👏")
			now := reactions()
			e.is("unique", now.obj("unique"), m{"❤️": m{"total": 1, "clientIds": []any{"alice"}, "clipped": false}})
			e.is("distinct", len(now.obj("distinct")), 2)
			e.is("multiple", now.obj("multiple").obj("👏")["clientIds"], m{"alice": 1, "bob": 3})
			own := e.get(0, pathOf(room, serial)+"/client-reactions", as(e, "bob")).obj()
			e.is("of bob alone", own.obj("multiple").obj("👏")["clientIds"], m{"bob": 3})
			e.is("of bob alone", own["unique"], m{})
			e.is("the same for another", e.get(0, pathOf(room, serial)+"/client-reactions?forClientId=bob", as(e, "alice")).obj(), own)
			for _, q := range []string{"type=unique", "type=multiple&name=" + url.QueryEscape("👏")} {
				e.is("status", e.rest(0, "DELETE", path+"?"+q, nil, as(e, "alice")).status, 200)
			}
			now = reactions()
			e.is("unique", now["unique"], m{})
			e.is("multiple", now.obj("multiple").obj("👏")["clientIds"], m{"bob": 3})
			e.is("reactions outlast an update", e.rest(0, "PUT", pathOf(room, serial), m{"message": m{"text": "y"}}, as(e, "alice")).obj()["reactions"], now)
		}},
		{section: "4.10", name: "a request of a room that is sent again is done once", run: func(e *env) {
			room := e.name("room")
			key := "?idempotencyKey=" + url.QueryEscape("a/b+c="+e.format)
			again := func(method, path string, body m) m {
				first := e.rest(0, method, path+key, body, as(e, "alice")).obj()
				e.is("the same answer", e.rest(1, method, path+key, body, as(e, "alice")).obj(), first)
				return first
			}
			serial := again("POST", roomPath(room), m{"text": "once"}).str("serial")
			e.is("messages", len(e.get(2, roomPath(room)).list()), 1)
			key += "2"
			again("PUT", pathOf(room, serial), m{"message": m{"text": "twice"}})
			key += "3"
			again("POST", pathOf(room, serial)+"/reactions", m{"type": "multiple", "name": "x"})
			read := e.get(2, pathOf(room, serial)).obj()
			e.is("reactions", read.obj("reactions").obj("multiple").obj("x")["total"], 1)
			e.is("versions", len(e.get(2, pathOf(room, serial)+"/versions").list()), 2)
		}},
		{section: "4.10", name: "who may do what in a room", run: func(e *env) {
			room := e.name("room")
			serial := send(e, 0, room, "alice", "x").str("serial")
			update := m{"message": m{"text": "y"}}
			path := pathOf(room, serial)
			e.refuses(e.rest(0, "POST", roomPath(room), m{"text": "x"}, as(e, "bob", "subscribe")), 40160, 401)
			e.refuses(e.rest(0, "GET", roomPath(room), nil, as(e, "bob", "subscribe")), 40160, 401)
			e.refuses(e.rest(0, "PUT", path, update, as(e, "bob", "publish")), 40160, 401)
			e.refuses(e.rest(0, "PUT", path, update, as(e, "bob", "message-update-own")), 40160, 401)
			e.refuses(e.rest(0, "POST", path+"/delete", nil, as(e, "alice", "message-update-own")), 40160, 401)
			e.refuses(e.rest(0, "POST", path+"/reactions", m{"type": "unique", "name": "x"}, as(e, "bob", "publish")), 40160, 401)
			e.refuses(e.rest(0, "POST", path+"/reactions", m{"type": "unique", "name": "x"}, "Authorization: "+basic(e.key(keyAll))), 40161, 401)
			e.is("status for a client", e.rest(0, "POST", path+"/reactions", m{"type": "unique", "name": "x", "clientId": "dan"}, "Authorization: "+basic(e.key(keyAll))).status, 201)
			e.refuses(e.rest(0, "POST", path+"/reactions", m{"type": "unique", "name": "x", "clientId": "dan"}, as(e, "bob")), 40012, 400)
			e.is("status for a client", e.rest(0, "DELETE", path+"/reactions?type=unique&clientId=dan", nil, "Authorization: "+basic(e.key(keyAll))).status, 200)
			e.is("status", e.rest(0, "PUT", path, update, as(e, "alice", "message-update-own")).status, 200)
			// A capability for the room's name is one for the room, on its channel as well.
			token := e.jwt(keyAll, m{"x-ably-clientId": "carol", "x-ably-capability": `{"` + room + `":["publish","subscribe"]}`})
			e.is("status", e.rest(1, "POST", roomPath(room), m{"text": "x"}, "Authorization: "+bearer(token)).status, 201)
			e.refuses(e.rest(1, "POST", roomPath(room+"2"), m{"text": "x"}, "Authorization: "+bearer(token)), 40160, 401)
			e.connect(2, "access_token="+token).attach(room + "::$chat")
		}},
		{section: "4.10", name: "replies have the timestamps of history", run: func(e *env) {
			for i := range 20 { // the first serial of a channel is usually, but not always, ahead of the clock
				room := e.name(fmt.Sprint("room", i))
				sent := send(e, 0, room, "alice", "x")
				e.is("timestamp", sent["timestamp"], e.get(1, roomPath(room)).list()[0]["timestamp"])
				edited := e.rest(1, "PUT", pathOf(room, sent.str("serial")), m{"message": m{"text": "y"}}).obj()
				e.is("version", edited["version"], e.get(2, roomPath(room)).list()[0]["version"])
			}
		}},
		{section: "4.10", name: "what a token claims of its user in a room", run: func(e *env) {
			room := e.name("room")
			user := func(who string, claims m) string {
				return "Authorization: " + bearer(e.jwt(keyAll, with(claims, []any{"x-ably-clientId", who})))
			}
			host := user("alice", m{"ably.room." + room: "host", "ably.room.*": "guest", "ably.channel.*": "anybody"})
			sent := e.post(0, roomPath(room), m{"text": "x"}, host).obj()
			e.is("userClaim", sent["userClaim"], "host")
			e.is("userClaim elsewhere", e.post(0, roomPath(room+"2"), m{"text": "x"}, host).obj()["userClaim"], "guest")
			edited := e.rest(1, "PUT", pathOf(room, sent.str("serial")), m{"message": m{"text": "y"}}, user("bob", m{"ably.room.*": "moderator"})).obj()
			e.is("userClaim after another's edit", edited["userClaim"], "moderator")
			e.is("userClaim that is read", e.get(2, roomPath(room)).list()[0]["userClaim"], "moderator")
			deleted := e.rest(1, "POST", pathOf(room, sent.str("serial"))+"/delete", m{}, user("dave", m{"ably.room.*": "janitor"})).obj()
			e.is("userClaim after another's deletion", deleted["userClaim"], "janitor")
			unclaimed := e.rest(1, "PUT", pathOf(room, sent.str("serial")), m{"message": m{"text": "z"}}, user("erin", m{})).obj()
			e.is("userClaim after an edit by a user without one", unclaimed["userClaim"], nil)
			s := e.connect(1)
			s.attach(room + "::$chat")
			e.connect(2, "access_token="+e.jwt(keyAll, m{"x-ably-clientId": "carol", "ably.room.*": "guest"})).publish(room+"::$chat", text("typing.started", ""))
			e.is("extras of what is published on the channel", s.hear(room + "::$chat")["extras"], m{"userClaim": "guest"})
			e.fails(e.refused(0, "access_token="+e.jwt(keyAll, m{"ably.room.x": 5})), 40144, 401)
		}},
		{section: "4.10", name: "requests of a room that cannot be", run: func(e *env) {
			room := e.name("room")
			path := pathOf(room, send(e, 0, room, "alice", "x").str("serial"))
			deep := any("x")
			for range 40 {
				deep = m{"a": deep}
			}
			for _, body := range []any{nil, m{}, m{"text": 1}, m{"text": "x", "headers": []any{}}, m{"text": "x", "headers": m{"a": m{}}}, m{"text": "x", "metadata": "x"}, m{"text": "x", "metadata": deep}, []any{}} {
				e.refuses(e.rest(0, "POST", roomPath(room), body, as(e, "alice")), 40001, 400)
				e.refuses(e.rest(0, "PUT", path, m{"message": body}, as(e, "alice")), 40001, 400)
			}
			e.refuses(e.rest(0, "POST", roomPath(room), m{"text": strings.Repeat("x", 65536)}, as(e, "alice")), 40009, 400)
			for _, body := range []m{{}, {"type": "x", "name": "x"}, {"type": "distinct"}, {"type": "unique", "name": "x", "count": 2}, {"type": "multiple", "name": "x", "count": 0}} {
				e.refuses(e.rest(0, "POST", path+"/reactions", body, as(e, "alice")), 40003, 400)
			}
			e.refuses(e.rest(0, "DELETE", path+"/reactions?type=distinct", nil, as(e, "alice")), 40003, 400)
			for _, name := range []string{":a", "[a", "a::$b", " a"} {
				e.refuses(e.rest(0, "GET", roomPath(name), nil), 102000, 400)
			}
			e.refuses(e.rest(0, "PUT", pathOf(room, "01700000000000-000@x:000"), m{"message": m{"text": "x"}}), 40400, 404)
		}},
	}
}
