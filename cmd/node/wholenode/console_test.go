package wholenode

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/telemetry/console"
)

// viewer is an open debug console.
type viewer struct {
	*nodetest.App
	close func()

	mu      sync.Mutex
	entries []console.Entry
	last    console.Batch
	skipped uint64
}

// watch opens the app's console on the first node. filter is empty, or starts with an ampersand.
func watch(a *nodetest.App, filter string) *viewer {
	a.T.Helper()
	body, err := a.Request("GET", "http://"+nodetest.NodeIP(0)+":8001/console?app="+a.ID+filter, "")
	a.Must(err)
	v, done := &viewer{App: a}, make(chan struct{})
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
	v.T.Helper()
	for deadline := time.Now().Add(nodetest.Patience); ; time.Sleep(250 * time.Millisecond) {
		v.mu.Lock()
		entries := v.entries
		v.mu.Unlock()
		_, keySecret, _ := strings.Cut(v.Key, ":")
		if text := fmt.Sprintf("%+v", entries); strings.Contains(text, v.ID+"-secret") || strings.Contains(text, keySecret) || strings.Contains(text, "eyJhbGci") {
			v.Fatalf("the console shows a secret: %s", text)
		} else if i := slices.IndexFunc(entries, matches); i >= 0 {
			return entries[i]
		} else if time.Now().After(deadline) {
			v.Fatalf("the console does not show %s: %.2000s", what, text)
		}
	}
}

func (v *viewer) awaitType(kind console.Type, protocol, channel string) console.Entry {
	v.T.Helper()
	return v.await(fmt.Sprint(kind, " on ", channel), func(e console.Entry) bool {
		return e.Type == kind && e.Protocol == protocol && e.Channel == channel && !e.Failed
	})
}

func explained(e console.Entry) bool { return e.Failed && e.Cause != "" && e.Remedy != "" }

// The clients use a gateway node, and the viewer a core node.
func TestConsoleShowsEveryEntry(t *testing.T) {
	named := func(c *config.Config) {
		if c.Node.Role == config.RoleGateway {
			c.Node.Name = "edge"
		}
	}
	nodetest.Run(t, nodetest.Options{Gateways: 1, Configure: named}, func(c *nodetest.Cluster) {
		c.Backend.HandleFunc("/state", respond("ok"))
		for _, e := range nodetest.Entries {
			c.Go(e.Name, func(a *nodetest.App) {
				a = a.CreateWithAllDialects().On(1)
				a.Change("POST", "/rules", `{"id":"state","source":"channel.state","target":{"url":"http://`+nodetest.BackendAddr+`/state"}}`)
				time.Sleep(nodetest.Spread)
				v := watch(a, "")
				defer v.close()
				protocol, _, _ := strings.Cut(e.Name, "/")
				orders, room := "private:orders", "presence:room"
				s, err := e.Open(a, nodetest.Ann, orders, room)
				a.Must(err)
				if protocol == "pusher" {
					orders, room = "private-orders", "presence-room"
				}
				if s.Publish != nil {
					a.Must(s.Publish("private:orders", "hello"))
					got := v.awaitType(console.Publish, protocol, orders)
					a.Expect(got.Data+" "+got.Node, "hello", "edge")
				}
				if s.Messages == nil {
					return
				}
				connection := v.awaitType(console.Connect, protocol, "").Connection
				v.awaitType(console.Subscribe, protocol, orders)
				if e.Name != "ably/sse" {
					a.Expect(v.awaitType(console.Presence, protocol, room).User, nodetest.Ann.ID)
				}
				a.Expect(v.awaitType(console.State, "", "private-orders").Summary, "occupied")
				v.await("the webhook", func(e console.Entry) bool { return e.Type == console.Rule && strings.Contains(e.Data, "occupied") })

				listed, err := a.Call("GET", "http://"+nodetest.NodeIP(1)+":8001/connections?app="+a.ID, "")
				a.Must(err)
				a.Expect(listed, `"protocol": "`+protocol+`"`, `"`+orders+`"`)
				_, err = a.Call("POST", "http://"+nodetest.NodeIP(1)+":8001/connections/"+connection+"/end", "")
				a.Must(err)
				v.await("the disconnect", func(e console.Entry) bool {
					return e.Type == console.Disconnect && e.Connection == connection && strings.Contains(e.Cause, "operator")
				})
			})
		}
	})
}

func TestConsoleAttributesWrongCredentials(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		for _, e := range nodetest.Entries {
			c.Go(e.Name, func(a *nodetest.App) {
				v := watch(a.CreateWithAllDialects(), "&type=refusal")
				defer v.close()
				wrong := *a
				wrong.Secret, wrong.Key = "wrong", a.Key+"wrong"
				s, err := e.Open(&wrong, nodetest.Ann, "private:orders")
				if err == nil {
					err = s.Usable()
				}
				a.Refused(err)
				v.await("the refusal", func(got console.Entry) bool { // the key of the gRPC API is all that identifies its app
					return explained(got) && strings.HasPrefix(e.Name, got.Protocol+"/") && got.UnknownApp == (e.Name == "centrifugo/grpc_api")
				})
			})
		}
	})
}

func TestConsoleSamplesWithoutOccupying(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		c.Go("console", func(a *nodetest.App) {
			v := watch(a.CreateWithAllDialects(), "&channel=private-busy")
			defer v.close()
			audit, err := a.Admin("GET", "/audit", "")
			a.Must(err)
			a.Expect(audit, "GET /console?app="+a.ID+"&channel=private-busy")
			if open, err := a.Admin("GET", "/channels", ""); err != nil || strings.Contains(open, "busy") {
				a.Fatalf("open channels: %s, %v", open, err)
			}

			s := a.MustOpen("pusher/websocket", nodetest.Ann, "private:busy")
			_, err = a.Admin("POST", "/console/publish?app="+a.ID+"&channel=private-busy", `{"protocol":"pusher","name":"ping","data":"from the console"}`)
			a.Must(err)
			a.Must(s.Await("from the console", "pusher:error"))
			found, err := a.Admin("GET", "/channels?contains=Private-Busy", "")
			a.Must(err)
			a.Expect(found, `"private:busy"`)

			const published = 1000
			_, err = a.Call(http.MethodPost, a.URL("/channels/private:busy-too/messages?"+a.AblyQuery(nodetest.Ann)), "["+strings.Repeat(`{"data":"x"},`, published-1)+`{"data":"x"}]`)
			a.Must(err)
			time.Sleep(nodetest.Spread)
			v.mu.Lock()
			defer v.mu.Unlock()
			shown := len(slices.DeleteFunc(slices.Clone(v.entries), func(e console.Entry) bool { return e.Data != "x" }))
			if shown == 0 || v.skipped == 0 || shown+int(v.skipped) != published {
				a.Fatalf("%d publishes are shown and %d skipped, want %d together", shown, v.skipped, published)
			}
		})
	})
}
