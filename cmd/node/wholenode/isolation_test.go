package wholenode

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

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

func subscribeAnonymously(a *nodetest.App, name string) error {
	return a.MustOpen("pusher/websocket", nodetest.Ann).Ask("subscription_succeeded", nodetest.PusherFailure, `{"event":"pusher:subscribe","data":{"channel":%q}}`, name)
}

func TestProtectedChannelsNeedASettingInEitherOrder(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		for name, part := range map[string]func(*nodetest.App) (method, path, body string){
			"a Centrifugo namespace": func(a *nodetest.App) (string, string, string) {
				return "PUT", "/dialects/centrifugo", a.CentrifugoSettings(`{"namespaces":[{"name":"public"}]}`)
			},
			"another namespace boundary": func(a *nodetest.App) (string, string, string) {
				return "PUT", "/dialects/centrifugo", a.CentrifugoSettings(`{"namespace_boundary":"/"}`)
			},
			"a native namespace": func(*nodetest.App) (string, string, string) { return "POST", "/namespaces", `{"id":"public"}` },
			"a key": func(*nodetest.App) (string, string, string) {
				return "POST", "/keys", `{"capability":{"public:*":["subscribe"]}}`
			},
		} {
			c.Go(name+" first", func(a *nodetest.App) {
				a.Create().Change(part(a))
				_, err := a.Admin("PUT", "/v1/apps/"+a.ID+"/dialects/pusher", a.PusherSettings(""))
				a.Refused(err, "status 400", "public_channels")
				a.Change("PUT", "/dialects/pusher", a.PusherSettings(`,"public_channels":true`))
				a.Must(subscribeAnonymously(a, "news"))
			})
			c.Go(name+" second", func(a *nodetest.App) {
				a.Create().Change("PUT", "/dialects/pusher", a.PusherSettings(""))
				a.Must(subscribeAnonymously(a, "news"))
				method, path, body := part(a)
				_, err := a.Admin(method, "/v1/apps/"+a.ID+path, body)
				a.Refused(err, "status 400", "public_channels")
				a.Change("PATCH", "/dialects/pusher", `{"public_channels":false}`)
				a.Change(method, path, body)
				a.Refused(subscribeAnonymously(a, "news"), "public_channels")
			})
		}
	})
}

func TestAnAppThatAlreadyHasTheConflictKeepsRunning(t *testing.T) {
	configure := func(c *config.Config) {
		c.Apps[0].Pusher = &config.Pusher{AppID: "1", Key: "demo", Secret: "demo-secret"}
		c.Apps[0].Centrifugo = map[string]any{"channel": map[string]any{"namespaces": []any{map[string]any{"name": "public"}}}}
	}
	nodetest.Run(t, nodetest.Options{Configure: configure}, func(c *nodetest.Cluster) {
		c.Go("demo", func(a *nodetest.App) {
			a.ID, a.Secret = "demo", "demo-secret"
			a.Refused(subscribeAnonymously(a, "news"), "set pusher.public_channels to true")
			a.MustOpen("pusher/websocket", nodetest.Ann, "private:a")
			a.CreateKey(`{"*":["*"]}`)
			a.Expect(c.Log(), "public channels are off", "app=demo", "Centrifugo settings")
		})
	})
}

func publishWith(a *nodetest.App, key, channel, message string) error {
	_, err := a.Call("POST", a.URL("/channels/"+url.PathEscape(channel)+"/messages?key="+url.QueryEscape(key)), message)
	return err
}

func TestPublishersCannotForgeExtrasOrCloseSubscribers(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		c.Go("extras", func(a *nodetest.App) {
			const forged = `{"centrifugo":{"connInfo":"eyJhZG1pbiI6MX0=","opaque":true,"unlisted":true}}`
			limited := a.CreateWithAllDialects().CreateKey(`{"*":["publish","subscribe","presence"]}`)
			s := a.MustOpen("centrifugo/websocket", nodetest.Ann, "private:a")
			member := *a
			member.Key = limited
			for _, extras := range []string{`"privileged":%s`, `"Privileged":%s`, `"\u0070rivileged":%s`, `"privileged":%s,"privileged":null`} {
				fields := `"data":"AAE=","encoding":"base64","clientId":"eve","extras":{` + fmt.Sprintf(extras, forged) + `}`
				a.Refused(publishWith(a, limited, "private:a", "{"+fields+"}"), "40160")
				eve := member.MustOpen("ably/websocket", nodetest.User{ID: "eve"}, "private:a")
				a.Refused(eve.Ask(`"action":1,"msgSerial"`, `"error":`, `{"action":14,"channel":"private:a","msgSerial":0,"presence":[{"action":2,%s}]}`, fields), "40160")

				a.Must(publishWith(a, a.Key, "private:a", "{"+fields+"}")) // this key has privileged-headers
				a.Must(s.Await(`"data":"AAE="`, "end:"))
				if exact := extras == `"privileged":%s` || strings.Contains(extras, `\u`); strings.Contains(s.Last, "admin") != exact {
					a.Fatalf("with %s, the subscriber got %s", extras, s.Last)
				}
			}
			_, err := a.CentrifugoAPI("publish", `{"channel":"private:a","b64data":"AAI="}`)
			a.Must(err)
			a.Must(s.Await(`"data":"AAI="`, "end:"))
		})
	})
}

func TestOtherSpellingsDoNotBypassAHook(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		c.Backend.HandleFunc("/clear", respond(`{"action":"accept","messages":[{"extras":{"headers":null}}]}`))
		const message = `{"name":"chat.message","data":{"text":"nice","Text":"rude"},"extras":{"Headers":{"a":"rude"},"UserClaim":"rude"}}`
		c.Go("a hook that clears the headers", func(a *nodetest.App) {
			a.CreateWithAllDialects().Change("POST", "/rules", `{"id":"clear","source":"channel.before_publish","target":{"url":"http://`+nodetest.BackendAddr+`/clear"}}`)
			s := a.MustOpen("ably/websocket", nodetest.Ann, "private:a")
			a.Must(publishWith(a, a.Key, "private:a", message))
			a.Must(s.Await("nice", `"extras"`))
		})
		c.Go("readers of headers", func(a *nodetest.App) {
			const room = "private:room::$chat"
			filter := "[filter=" + base64.StdEncoding.EncodeToString([]byte("headers.a == `\"rude\"`")) + "]" + room
			a.CreateWithAllDialects().Key = a.CreateKey(`{"[*]*":["*"]}`)
			tags, filtered := a.MustOpen("centrifugo/websocket", nodetest.Ann, room), a.MustOpen("ably/websocket", nodetest.Ann, filter)
			a.Must(publishWith(a, a.Key, room, message))
			a.Must(tags.Await("nice", `"a":"rude"`))
			if text, _ := filtered.Collect(nodetest.Spread); strings.Contains(text, "rude") {
				a.Fatalf("the filter matched %s", text)
			}
			history, err := a.Call("GET", a.URL("/chat/v4/rooms/private:room/messages?"+a.AblyQuery(nodetest.Ann)), "")
			if a.Must(err); !strings.Contains(history, "nice") || strings.Contains(history, "rude") {
				a.Fatalf("the room's history is %s", history)
			}
		})
	})
}

func TestCacheMissesReachOnlyTheWebhook(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		var hooked atomic.Value
		hooked.Store("")
		c.Backend.HandleFunc("/pusher", func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			hooked.Store(hooked.Load().(string) + string(body))
		})
		c.Go("cache misses", func(a *nodetest.App) {
			const internal = ":pusher:cache-misses"
			a.CreateWithAllDialects().Change("PATCH", "/dialects/pusher", `{"webhooks":[{"url":"http://`+nodetest.BackendAddr+`/pusher","events":["cache_miss"]}]}`)
			a.Change("PATCH", "/dialects/centrifugo", `{"channel":{"without_namespace":{"history_size":9,"history_ttl":"1m","allow_history_for_client":true}}}`)
			time.Sleep(nodetest.Spread)
			a.MustOpen("pusher/websocket", nodetest.Ann, "private:cache-secret")
			s := a.MustOpen("centrifugo/websocket", nodetest.Ann)
			a.Refused(s.Publish(internal, "private:cache-forged"), `"code":107`)
			a.Refused(s.Ask(`"history"`, `"error"`, `{"id":4,"history":{"channel":%q,"limit":9}}`, internal), `"code":107`)
			time.Sleep(nodetest.Spread)
			listed, err := a.Call("GET", a.URL("/channels?"+a.AblyQuery(nodetest.Ann)), "")
			if a.Must(err); strings.Contains(listed, internal) {
				a.Fatalf("the list of channels is %s", listed)
			}
			a.Expect(hooked.Load().(string), "private-cache-secret")
		})
	})
}

func TestASessionBelongsToOneAppAndOneDialect(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		c.Go("sessions", func(a *nodetest.App) {
			a.CreateWithAllDialects()
			other := a.On(0)
			other.ID, other.Secret = "other", "other-secret"
			other.CreateWithAllDialects()

			key := nodetest.ConnectionKey.FindStringSubmatch(a.MustOpen("ably/comet", nodetest.Ann).Hello)[1]
			stream := a.MustOpen("centrifugo/sse", nodetest.Ann)
			own := nodetest.EmulationSession.FindStringSubmatch(stream.Hello)[1]
			raw, err := base64.RawURLEncoding.DecodeString(own)
			a.Must(err)
			digest := sha256.Sum256([]byte(key))
			comet := base64.RawURLEncoding.EncodeToString(append(raw[:8], digest[:16]...)) // both are on the same node
			for node := range 2 {
				const publish = `{"action":15,"channel":"a","msgSerial":0,"messages":[{"data":"x"}]}`
				a.Refused(a.On(node).Emulate(comet, publish), "status 404")
				a.Refused(other.On(node).Emulate(comet, publish), "status 404")
				a.Refused(other.On(node).Emulate(own, `{"id":2,"subscribe":{"channel":"a"}}`), "status 404")
				a.Must(a.On(node).Emulate(own, fmt.Sprintf(`{"id":2,"subscribe":{"channel":"b%d"}}`, node)))
				a.Must(stream.Await(`"subscribe"`, `"error"`))
			}
		})
	})
}
