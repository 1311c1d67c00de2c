package sharedrules

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/console"
)

// viewer is an open debug console.
type viewer struct {
	*app
	close func()

	mu      sync.Mutex
	entries []console.Entry
	last    console.Batch
	skipped uint64
}

// watch opens the app's console on the first node. filter is empty, or starts with an ampersand.
func (a *app) watch(filter string) *viewer {
	a.t.Helper()
	body, err := a.request("GET", "http://"+nodeIP(0)+":8001/console?app="+a.id+filter, "")
	a.must(err)
	v, done := &viewer{app: a}, make(chan struct{})
	v.close = func() {
		body.Close()
		<-done
	}
	go func() {
		defer close(done)
		for decoder := json.NewDecoder(body); ; {
			var b console.Batch
			if decoder.Decode(&b) != nil {
				return
			}
			v.mu.Lock()
			v.entries, v.last, v.skipped = append(v.entries, b.Entries...), b, v.skipped+b.Skipped
			v.mu.Unlock()
		}
	}()
	return v
}

// await returns the first entry that matches. It also checks that no entry has the app's secrets.
func (v *viewer) await(what string, matches func(console.Entry) bool) console.Entry {
	v.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(250 * time.Millisecond) {
		v.mu.Lock()
		entries := v.entries
		v.mu.Unlock()
		_, keySecret, _ := strings.Cut(v.key, ":")
		if text := fmt.Sprintf("%+v", entries); strings.Contains(text, v.id+"-secret") || strings.Contains(text, keySecret) || strings.Contains(text, "eyJhbGci") {
			v.fatalf("the console shows a secret: %s", text)
		} else if i := slices.IndexFunc(entries, matches); i >= 0 {
			return entries[i]
		} else if time.Now().After(deadline) {
			v.fatalf("the console does not show %s: %.2000s", what, text)
		}
	}
}

func (v *viewer) awaitType(kind console.Type, protocol, channel string) console.Entry {
	v.t.Helper()
	return v.await(fmt.Sprint(kind, " on ", channel), func(e console.Entry) bool {
		return e.Type == kind && e.Protocol == protocol && e.Channel == channel && !e.Failed
	})
}

func explained(e console.Entry) bool { return e.Failed && e.Cause != "" && e.Remedy != "" }

// The clients use a gateway node, and the viewer a core node.
func TestConsoleShowsEveryEntry(t *testing.T) {
	lastIsGateway := func(c *config.Config) {
		if c.Node.BootstrapExpect = 1; c.Node.Listen == nodeIP(1)+":8000" {
			c.Node.Role, c.Node.Name = config.RoleGateway, "edge"
		}
	}
	run(t, 2, lastIsGateway, func(c *cluster) {
		c.backend.HandleFunc("/state", respond("ok"))
		for _, e := range entries {
			c.task(e.name, func(a *app) {
				a = a.createWithAllDialects().on(1)
				a.change("POST", "/rules", `{"id":"state","source":"channel.state","target":{"url":"http://`+backendAddr+`/state"}}`)
				time.Sleep(spread)
				v := a.watch("")
				defer v.close()
				protocol, _, _ := strings.Cut(e.name, "/")
				orders, room := "private:orders", "presence:room"
				s, err := e.open(a, ann, orders, room)
				a.must(err)
				if protocol == "pusher" {
					orders, room = "private-orders", "presence-room"
				}
				if s.publish != nil {
					a.must(s.publish("private:orders", "hello"))
					got := v.awaitType(console.Publish, protocol, orders)
					a.expect(got.Data+" "+got.Node, "hello", "edge")
				}
				if s.messages == nil {
					return
				}
				connection := v.awaitType(console.Connect, protocol, "").Connection
				v.awaitType(console.Subscribe, protocol, orders)
				if e.name != "ably/sse" {
					a.expect(v.awaitType(console.Presence, protocol, room).User, ann.id)
				}
				a.expect(v.awaitType(console.State, "", "private-orders").Summary, "occupied")
				v.await("the webhook", func(e console.Entry) bool { return e.Type == console.Rule && strings.Contains(e.Data, "occupied") })

				listed, err := a.call("GET", "http://"+nodeIP(1)+":8001/connections?app="+a.id, "")
				a.must(err)
				a.expect(listed, `"protocol": "`+protocol+`"`, `"`+orders+`"`)
				_, err = a.call("POST", "http://"+nodeIP(1)+":8001/connections/"+connection+"/end", "")
				a.must(err)
				v.await("the disconnect", func(e console.Entry) bool {
					return e.Type == console.Disconnect && e.Connection == connection && strings.Contains(e.Cause, "operator")
				})
			})
		}
	})
}

func TestConsoleAttributesWrongCredentials(t *testing.T) {
	run(t, 1, nil, func(c *cluster) {
		for _, e := range entries {
			c.task(e.name, func(a *app) {
				v := a.createWithAllDialects().watch("&type=refusal")
				defer v.close()
				wrong := *a
				wrong.secret, wrong.key = "wrong", a.key+"wrong"
				s, err := e.open(&wrong, ann, "private:orders")
				if err == nil {
					err = s.usable()
				}
				a.refused(err)
				v.await("the refusal", func(got console.Entry) bool { // the key of the gRPC API is all that identifies its app
					return explained(got) && strings.HasPrefix(e.name, got.Protocol+"/") && got.UnknownApp == (e.name == "centrifugo/grpc_api")
				})
			})
		}
	})
}

func TestConsoleSamplesWithoutOccupying(t *testing.T) {
	run(t, 1, nil, func(c *cluster) {
		c.task("console", func(a *app) {
			v := a.createWithAllDialects().watch("&channel=private-busy")
			defer v.close()
			audit, err := a.admin("GET", "/audit", "")
			a.must(err)
			a.expect(audit, "GET /console?app="+a.id+"&channel=private-busy")
			if open, err := a.admin("GET", "/channels", ""); err != nil || strings.Contains(open, "busy") {
				a.fatalf("open channels: %s, %v", open, err)
			}

			s := a.mustOpen("pusher/websocket", ann, "private:busy")
			_, err = a.admin("POST", "/console/publish?app="+a.id+"&channel=private-busy", `{"protocol":"pusher","name":"ping","data":"from the console"}`)
			a.must(err)
			a.must(s.await("from the console", "pusher:error"))
			found, err := a.admin("GET", "/channels?contains=Private-Busy", "")
			a.must(err)
			a.expect(found, `"private:busy"`)

			const published = 1000
			_, err = a.call(http.MethodPost, a.url("/channels/private:busy-too/messages?"+a.ablyQuery(ann)), "["+strings.Repeat(`{"data":"x"},`, published-1)+`{"data":"x"}]`)
			a.must(err)
			time.Sleep(spread)
			v.mu.Lock()
			defer v.mu.Unlock()
			shown := len(slices.DeleteFunc(slices.Clone(v.entries), func(e console.Entry) bool { return e.Data != "x" }))
			if shown == 0 || v.skipped == 0 || shown+int(v.skipped) != published {
				a.fatalf("%d publishes are shown and %d skipped, want %d together", shown, v.skipped, published)
			}
		})
	})
}
