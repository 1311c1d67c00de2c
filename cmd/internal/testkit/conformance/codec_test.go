package conformance

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"time"
)

// codecs is about what official SDKs other than ably-js send and expect in messages, presence, annotations, tokens and REST
// replies.
func codecs() []check {
	return slices.Concat(bareData(), annotationTypes(), olderChanges(), tokenForms(), challenges())
}

// note publishes annotations without waiting and returns the msgSerial.
func (c *client) note(name string, list ...m) int64 {
	c.send(m{"action": annotation, "channel": name, "msgSerial": c.serial, "annotations": list})
	c.serial++
	return c.serial - 1
}

// bareData is about objects and arrays that clients leave to the server to make JSON text of.
func bareData() []check {
	object, text := m{"a": []any{1, "x", nil}, "b": m{"c": 1.5}}, `{"a":[1,"x",null],"b":{"c":1.5}}`
	same := func(e *env, where string, got m, want string) {
		e.is(where+": encoding", got["encoding"], "json")
		data, ok := got["data"].(string)
		e.ok(where+": data is text", ok)
		value, err := decode("json", []byte(data))
		wanted, _ := decode("json", []byte(want))
		if err != nil || !equal(value, wanted) {
			e.fatalf("%s: data is %s, want %s", where, data, want)
		}
	}
	return []check{
		{section: "4.5", name: "objects and arrays as data are JSON", run: func(e *env) {
			name := e.name("bare")
			c, s := e.connect(0), e.connect(1)
			s.attach(name)
			for want, data := range map[string]any{text: object, `[1,"x"]`: []any{1, "x"}, `{}`: m{}, `[]`: []any{}} {
				c.publish(name, m{"data": data})
				same(e, "realtime", s.hear(name), want)
				c.publish(name, m{"data": data, "encoding": "json"})
				same(e, "realtime, said to be JSON", s.hear(name), want)
				e.post(2, channelPath(name)+"/messages", m{"data": data})
				same(e, "REST", s.hear(name), want)
			}
			e.fails(c.nacked(name, m{"data": object, "encoding": "utf-8"}), 40013, 400)
		}},
		{section: "5.5", name: "objects as data of members are JSON", run: func(e *env) {
			name := e.name("bare")
			c, s := e.connect(0, "clientId=alice"), e.connect(1)
			s.attach(name)
			c.attach(name)
			c.send(m{"action": presenceFrame, "channel": name, "msgSerial": c.serial, "presence": []m{{"action": 2, "data": object}}})
			same(e, "event", s.expect(presenceFrame).all("presence")[0], text)
			same(e, "REST", e.get(2, channelPath(name)+"/presence").list()[0], text)
		}},
		{section: "4.5", name: "msgpack values that JSON lacks are written as text", run: func(e *env) {
			name := e.name("bare")
			packed := &env{world: e.world, number: e.number, format: "msgpack", check: e.check, hosts: 90}
			defer packed.end()
			c, s := packed.connect(0), e.connect(1)
			s.attach(name)
			at := time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC)
			c.publish(name, m{"data": m{"at": at, "raw": []byte{0, 255}}, "extras": m{"headers": m{"at": at}}})
			got := s.hear(name)
			same(e, "data", got, `{"at":"2024-02-29T12:00:00Z","raw":"AP8="}`)
			e.is("extras", got["extras"], m{"headers": m{"at": "2024-02-29T12:00:00Z"}})
		}},
	}
}

// annotationTypes is about the forms that the type of an annotation has.
func annotationTypes() []check {
	return []check{
		{section: "4.8", name: "annotations of a type without a method are told and listed, and summarized nowhere", run: func(e *env) {
			name := "mutable:" + e.name("plain")
			c, s, w := e.connect(0, "clientId=alice"), e.connect(1), e.connect(2)
			s.attach(name)
			w.attach(name, "flags", modeAnnotationSub|modeSubscribe)
			c.attach(name)
			serial := serials(c.publish(name, m{"name": "n"}))[0]
			s.hear(name)
			path := channelPath(name) + "/messages/" + url.PathEscape(serial) + "/annotations"
			plain := m{"action": 0, "messageSerial": serial, "type": "com.ably.reactions", "data": m{"emoji": "👍"}}
			c.expect(ack, "msgSerial", c.note(name, plain))
			got := w.expect(annotation).all("annotations")[0]
			e.is("type", got["type"], "com.ably.reactions")
			e.is("data", got["data"], `{"emoji":"👍"}`)
			e.is("encoding", got["encoding"], "json")
			e.post(1, path, []m{plain})
			e.is("annotations", len(e.get(2, path).list()), 2)
			s.silent(message)
			c.expect(ack, "msgSerial", c.note(name, plain.but("type", "likes:total.v1")))
			e.is("summary", s.hear(name).obj("annotations")["summary"], m{"likes:total.v1": m{"total": 1}})
			for _, wrong := range []string{"", "likes:total", "likes:total.v9", "com.example:likes:total.v1"} {
				e.fails(c.expect(nack, "msgSerial", c.note(name, plain.but("type", wrong))).obj("error"), 40003, 400)
				e.refuses(e.rest(0, "POST", path, []m{plain.but("type", wrong)}), 40003, 400)
			}
		}},
	}
}

// olderChanges is about updates and deletes as SDKs sent them before messages had an action there.
func olderChanges() []check {
	return []check{{section: "4.8", name: "updates and deletes of ably-js 2.15", run: func(e *env) {
		name := "mutable:" + e.name("older")
		s := e.connect(1)
		s.attach(name)
		serial := serials(e.connect(0).publish(name, text("n", "one")))[0]
		s.hear(name)
		path := channelPath(name) + "/messages/" + url.PathEscape(serial)
		by := m{"clientId": "gina", "description": "typo", "metadata": m{"why": "x"}}
		for _, row := range []struct {
			method, below string
			action        int
			data          string
		}{{"PATCH", "", updateAction, "two"}, {"POST", "/delete", deleteAction, ""}} {
			body := m{"serial": serial, "operation": by, "data": row.data}
			r := e.rest(1, row.method, path+row.below, body)
			e.is("status", r.status, 200)
			got := s.hear(name)
			e.is("action", got["action"], row.action)
			e.is("data", got["data"], row.data)
			e.is("serial of the version", got.obj("version")["serial"], r.obj()["versionSerial"])
			for key, value := range by {
				e.is(key, got.obj("version")[key], value)
			}
		}
		e.refuses(e.rest(0, "PATCH", path, m{"data": "x"}), 40003, 400)
		e.refuses(e.rest(0, "POST", path+"/delete", m{"serial": serial + "x"}), 40003, 400)
	}}}
}

// tokenForms is about tokens that were not made by an SDK.
func tokenForms() []check {
	works := func(e *env, token, client string) {
		e.is("clientId", e.connect(0, "access_token="+token).details()["clientId"], client)
		e.get(1, channelPath(e.name("token"))+"/messages", "Authorization: "+bearer(token))
		e.get(2, channelPath(e.name("token"))+"/messages", "Authorization: Bearer "+token)
	}
	return []check{
		{section: "9.4", name: "a JWT in base64 of any kind", run: func(e *env) {
			k := e.app.Keys[keyAll]
			for _, enc := range []*base64.Encoding{base64.StdEncoding, base64.URLEncoding, base64.RawStdEncoding, base64.RawURLEncoding} {
				part := func(o m) string {
					b, _ := json.Marshal(o)
					return enc.EncodeToString(b)
				}
				now := time.Now().Unix()
				signed := part(m{"typ": "JWT", "alg": "HS256", "kid": k.KeyName}) + "." +
					part(m{"iat": now, "exp": now + 3600, "x-ably-clientId": "ÿ?>~~~"})
				h := hmac.New(sha256.New, []byte(k.KeySecret))
				h.Write([]byte(signed))
				works(e, signed+"."+enc.EncodeToString(h.Sum(nil)), "ÿ?>~~~")
			}
		}},
		{section: "9.4", name: "an encrypted JWT counts for the token in its header", run: func(e *env) {
			wrap := func(token any) string {
				header, _ := json.Marshal(m{"alg": "dir", "enc": "A256GCM", "x-ably-token": token})
				return base64.RawURLEncoding.EncodeToString(header) + "..aXY.Y2lwaGVydGV4dA.dGFn"
			}
			works(e, wrap(e.token(keyAll, m{"clientId": "erin"})["token"]), "erin")
			for token, code := range map[any]int64{nil: 40144, "nonsense": 40144, e.app.AppID + ".AQRub3BlAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA": 40143} {
				e.fails(e.refused(0, "access_token="+wrap(token)), code, 401)
				e.refuses(e.rest(1, "GET", "/channels", nil, "Authorization: "+bearer(wrap(token))), code, 401)
			}
		}},
	}
}

// challenges is about WWW-Authenticate, without which ably-java takes no new token.
func challenges() []check {
	return []check{{section: "7.2", name: "a refusal names the credentials that help", run: func(e *env) {
		schemes := func(as string) (list []string) {
			r := e.rest(1, "GET", channelPath(e.name("challenge"))+"/messages", nil, "Authorization: "+as)
			e.is("status", r.status, 401)
			for _, line := range r.header.Values("WWW-Authenticate") {
				scheme, rest, _ := strings.Cut(line, " ")
				e.ok("a realm in "+line, strings.HasPrefix(rest, `realm="`))
				if strings.Contains(rest, "stale") {
					scheme += " stale"
				}
				list = append(list, scheme)
			}
			return list
		}
		expired := e.token(keyAll, m{"ttl": 10}).str("token")
		time.Sleep(20 * time.Millisecond)
		e.is("an expired token", schemes(bearer(expired)), []string{"X-Ably-Token stale"})
		e.is("an expired JWT", schemes(bearer(e.jwt(keyAll, m{"exp": time.Now().Unix() - 1}))), []string{"X-Ably-Token stale"})
		e.is("a wrong key", schemes(basic(e.app.AppID+".nope:x")), []string{"X-Ably-Token", "Basic"})
		e.is("nothing", schemes(""), []string{"X-Ably-Token", "Basic"})
	}}}
}
