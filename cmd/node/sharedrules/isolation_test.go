package sharedrules

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/node/config"
)

func (a *app) subscribeAnonymously(name string) error {
	return a.mustOpen("pusher/websocket", ann).ask("subscription_succeeded", pusherFailure, `{"event":"pusher:subscribe","data":{"channel":%q}}`, name)
}

func TestProtectedChannelsNeedASettingInEitherOrder(t *testing.T) {
	run(t, 1, nil, func(c *cluster) {
		for name, part := range map[string]func(*app) (method, path, body string){
			"a Centrifugo namespace": func(a *app) (string, string, string) {
				return "PUT", "/dialects/centrifugo", a.centrifugoSettings(`{"namespaces":[{"name":"public"}]}`)
			},
			"another namespace boundary": func(a *app) (string, string, string) {
				return "PUT", "/dialects/centrifugo", a.centrifugoSettings(`{"namespace_boundary":"/"}`)
			},
			"a native namespace": func(*app) (string, string, string) { return "POST", "/namespaces", `{"id":"public"}` },
			"a key": func(*app) (string, string, string) {
				return "POST", "/keys", `{"capability":{"public:*":["subscribe"]}}`
			},
		} {
			c.task(name+" first", func(a *app) {
				a.create().change(part(a))
				_, err := a.admin("PUT", "/v1/apps/"+a.id+"/dialects/pusher", a.pusherSettings(""))
				a.refused(err, "status 400", "public_channels")
				a.change("PUT", "/dialects/pusher", a.pusherSettings(`,"public_channels":true`))
				a.must(a.subscribeAnonymously("news"))
			})
			c.task(name+" second", func(a *app) {
				a.create().change("PUT", "/dialects/pusher", a.pusherSettings(""))
				a.must(a.subscribeAnonymously("news"))
				method, path, body := part(a)
				_, err := a.admin(method, "/v1/apps/"+a.id+path, body)
				a.refused(err, "status 400", "public_channels")
				a.change("PATCH", "/dialects/pusher", `{"public_channels":false}`)
				a.change(method, path, body)
				a.refused(a.subscribeAnonymously("news"), "public_channels")
			})
		}
	})
}

func TestAnAppThatAlreadyHasTheConflictKeepsRunning(t *testing.T) {
	configure := func(c *config.Config) {
		c.Apps[0].Pusher = &config.Pusher{AppID: "1", Key: "demo", Secret: "demo-secret"}
		c.Apps[0].Centrifugo = map[string]any{"channel": map[string]any{"namespaces": []any{map[string]any{"name": "public"}}}}
	}
	run(t, 1, configure, func(c *cluster) {
		c.task("demo", func(a *app) {
			a.id, a.secret = "demo", "demo-secret"
			a.refused(a.subscribeAnonymously("news"), "set pusher.public_channels to true")
			a.mustOpen("pusher/websocket", ann, "private:a")
			a.createKey(`{"*":["*"]}`)
			a.expect(c.log.String(), "public channels are off", "app=demo", "Centrifugo settings")
		})
	})
}

func (a *app) publishWith(key, channel, message string) error {
	_, err := a.call("POST", a.url("/channels/"+url.PathEscape(channel)+"/messages?key="+url.QueryEscape(key)), message)
	return err
}

func TestPublishersCannotForgeExtrasOrCloseSubscribers(t *testing.T) {
	run(t, 1, nil, func(c *cluster) {
		c.task("extras", func(a *app) {
			const forged = `{"centrifugo":{"connInfo":"eyJhZG1pbiI6MX0=","opaque":true,"unlisted":true}}`
			limited := a.createWithAllDialects().createKey(`{"*":["publish","subscribe","presence"]}`)
			s := a.mustOpen("centrifugo/websocket", ann, "private:a")
			member := *a
			member.key = limited
			for _, extras := range []string{`"privileged":%s`, `"Privileged":%s`, `"\u0070rivileged":%s`, `"privileged":%s,"privileged":null`} {
				fields := `"data":"AAE=","encoding":"base64","clientId":"eve","extras":{` + fmt.Sprintf(extras, forged) + `}`
				a.refused(a.publishWith(limited, "private:a", "{"+fields+"}"), "40160")
				eve := member.mustOpen("ably/websocket", user{id: "eve"}, "private:a")
				a.refused(eve.ask(`"action":1,"msgSerial"`, `"error":`, `{"action":14,"channel":"private:a","msgSerial":0,"presence":[{"action":2,%s}]}`, fields), "40160")

				a.must(a.publishWith(a.key, "private:a", "{"+fields+"}")) // this key has privileged-headers
				a.must(s.await(`"data":"AAE="`, "end:"))
				if exact := extras == `"privileged":%s` || strings.Contains(extras, `\u`); strings.Contains(s.last, "admin") != exact {
					a.fatalf("with %s, the subscriber got %s", extras, s.last)
				}
			}
			_, err := a.centrifugoAPI("publish", `{"channel":"private:a","b64data":"AAI="}`)
			a.must(err)
			a.must(s.await(`"data":"AAI="`, "end:"))
		})
	})
}

func TestOtherSpellingsDoNotBypassAHook(t *testing.T) {
	run(t, 1, nil, func(c *cluster) {
		c.backend.HandleFunc("/clear", respond(`{"action":"accept","messages":[{"extras":{"headers":null}}]}`))
		const message = `{"name":"chat.message","data":{"text":"nice","Text":"rude"},"extras":{"Headers":{"a":"rude"},"UserClaim":"rude"}}`
		c.task("a hook that clears the headers", func(a *app) {
			a.createWithAllDialects().change("POST", "/rules", `{"id":"clear","source":"channel.before_publish","target":{"url":"http://`+backendAddr+`/clear"}}`)
			s := a.mustOpen("ably/websocket", ann, "private:a")
			a.must(a.publishWith(a.key, "private:a", message))
			a.must(s.await("nice", `"extras"`))
		})
		c.task("readers of headers", func(a *app) {
			const room = "private:room::$chat"
			filter := "[filter=" + base64.StdEncoding.EncodeToString([]byte("headers.a == `\"rude\"`")) + "]" + room
			a.createWithAllDialects().key = a.createKey(`{"[*]*":["*"]}`)
			tags, filtered := a.mustOpen("centrifugo/websocket", ann, room), a.mustOpen("ably/websocket", ann, filter)
			a.must(a.publishWith(a.key, room, message))
			a.must(tags.await("nice", `"a":"rude"`))
			if text, _ := filtered.collect(spread); strings.Contains(text, "rude") {
				a.fatalf("the filter matched %s", text)
			}
			history, err := a.call("GET", a.url("/chat/v4/rooms/private:room/messages?"+a.ablyQuery(ann)), "")
			if a.must(err); !strings.Contains(history, "nice") || strings.Contains(history, "rude") {
				a.fatalf("the room's history is %s", history)
			}
		})
	})
}

func TestCacheMissesReachOnlyTheWebhook(t *testing.T) {
	run(t, 1, nil, func(c *cluster) {
		var hooked atomic.Value
		hooked.Store("")
		c.backend.HandleFunc("/pusher", func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			hooked.Store(hooked.Load().(string) + string(body))
		})
		c.task("cache misses", func(a *app) {
			const internal = ":pusher:cache-misses"
			a.createWithAllDialects().change("PATCH", "/dialects/pusher", `{"webhooks":[{"url":"http://`+backendAddr+`/pusher","events":["cache_miss"]}]}`)
			a.change("PATCH", "/dialects/centrifugo", `{"channel":{"without_namespace":{"history_size":9,"history_ttl":"1m","allow_history_for_client":true}}}`)
			time.Sleep(spread)
			a.mustOpen("pusher/websocket", ann, "private:cache-secret")
			s := a.mustOpen("centrifugo/websocket", ann)
			a.refused(s.publish(internal, "private:cache-forged"), `"code":107`)
			a.refused(s.ask(`"history"`, `"error"`, `{"id":4,"history":{"channel":%q,"limit":9}}`, internal), `"code":107`)
			time.Sleep(spread)
			listed, err := a.call("GET", a.url("/channels?"+a.ablyQuery(ann)), "")
			if a.must(err); strings.Contains(listed, internal) {
				a.fatalf("the list of channels is %s", listed)
			}
			a.expect(hooked.Load().(string), "private-cache-secret")
		})
	})
}

func TestASessionBelongsToOneAppAndOneDialect(t *testing.T) {
	run(t, 3, nil, func(c *cluster) {
		c.task("sessions", func(a *app) {
			a.createWithAllDialects()
			other := a.on(0)
			other.id, other.secret = "other", "other-secret"
			other.createWithAllDialects()

			key := connectionKey.FindStringSubmatch(a.mustOpen("ably/comet", ann).hello)[1]
			stream := a.mustOpen("centrifugo/sse", ann)
			own := emulationSession.FindStringSubmatch(stream.hello)[1]
			raw, err := base64.RawURLEncoding.DecodeString(own)
			a.must(err)
			digest := sha256.Sum256([]byte(key))
			comet := base64.RawURLEncoding.EncodeToString(append(raw[:8], digest[:16]...)) // both are on the same node
			for node := range 2 {
				const publish = `{"action":15,"channel":"a","msgSerial":0,"messages":[{"data":"x"}]}`
				a.refused(a.on(node).emulate(comet, publish), "status 404")
				a.refused(other.on(node).emulate(comet, publish), "status 404")
				a.refused(other.on(node).emulate(own, `{"id":2,"subscribe":{"channel":"a"}}`), "status 404")
				a.must(a.on(node).emulate(own, fmt.Sprintf(`{"id":2,"subscribe":{"channel":"b%d"}}`, node)))
				a.must(stream.await(`"subscribe"`, `"error"`))
			}
		})
	})
}
