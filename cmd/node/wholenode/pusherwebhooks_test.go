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
)

// pusherBackend receives the Pusher webhooks of one app at any path.
type pusherBackend struct {
	*nodetest.App

	mu       sync.Mutex
	failing  map[string]bool // paths and channels that get an error
	accepted []string        // "PATH EVENT CHANNEL", since the last call of expect
}

func newPusherBackend(app *nodetest.App) *pusherBackend {
	b := &pusherBackend{App: app}
	app.Backend.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		events, err := app.Pusher().ReadWebhook(r)
		if err != nil {
			app.T.Error(err)
			return
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if e := events[0]; b.failing[r.URL.Path] || b.failing[e.Channel] {
			w.WriteHeader(http.StatusInternalServerError)
		} else {
			b.accepted = append(b.accepted, r.URL.Path+" "+e.Name+" "+e.Channel)
		}
	})
	return b
}

// fail replaces the paths and channels that get an error.
func (b *pusherBackend) fail(names ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failing = map[string]bool{}
	for _, name := range names {
		b.failing[name] = true
	}
}

// expect compares what has arrived, after a time that covers a failover and the longest backoff.
func (b *pusherBackend) expect(want ...string) {
	b.T.Helper()
	time.Sleep(time.Minute)
	b.mu.Lock()
	got := b.accepted
	b.accepted = nil
	b.mu.Unlock()
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		b.Fatalf("the backend has accepted %q, want %q", got, want)
	}
}

// occupy subscribes to a private channel until the test ends or the node stops.
func (b *pusherBackend) occupy(name string) *nodetest.Session {
	return b.MustOpen("pusher/websocket", nodetest.Ann, "private:"+name)
}

// occupiedHook returns a webhook for channel_occupied. A path such as "/a x" selects only the channels that start with private-x.
func occupiedHook(path string) config.PusherWebhook {
	path, filter, _ := strings.Cut(path, " ")
	return config.PusherWebhook{URL: "http://" + nodetest.BackendAddr + path, ChannelPrefix: "private-" + filter, Events: []string{"channel_occupied"}}
}

func occupiedHooks(paths ...string) func(*config.Config) {
	return func(c *config.Config) {
		p := &config.Pusher{AppID: "1", Key: "demo", Secret: "demo-secret"}
		for _, path := range paths {
			p.Webhooks = append(p.Webhooks, occupiedHook(path))
		}
		c.Apps = slices.Clone(c.Apps)
		c.Apps[0].Pusher = p
	}
}

func restartWithHooks(c *nodetest.Cluster, paths ...string) {
	for _, n := range c.Nodes {
		n.Kill()
		occupiedHooks(paths...)(&n.Config)
	}
	time.Sleep(time.Second) // fake time would otherwise give the last events the time of the start
	c.Start()
}

func reloadWithHooks(c *nodetest.Cluster, paths ...string) {
	for _, n := range c.Nodes {
		c.Demo().Must(n.Reload(occupiedHooks(paths...)))
	}
	time.Sleep(nodetest.Spread)
}

func TestPusherWebhooksAreAcceptedAfterALongOutage(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Configure: occupiedHooks("/a")}, func(c *nodetest.Cluster) {
		b := newPusherBackend(c.Demo())
		b.fail("/a")
		b.occupy("1")
		time.Sleep(315 * time.Second)
		b.fail()
		b.expect("/a channel_occupied private-1")
	})
}

func TestPusherWebhooksInFilesKeepTheirProgress(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*nodetest.Cluster, ...string){"reload": reloadWithHooks, "restart": restartWithHooks} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Configure: occupiedHooks("/a x", "/a y")}, func(c *nodetest.Cluster) {
				b := newPusherBackend(c.Demo())
				b.fail("private-y1")
				b.occupy("y1")
				b.expect() // y1 is parked only if it has failed before y2 is accepted
				b.occupy("x1")
				b.occupy("y2")
				b.expect("/a channel_occupied private-x1", "/a channel_occupied private-y2")

				change(c, "/a y", "/a x")
				b.expect()

				b.fail("/a")
				b.occupy("x2")
				change(c, "/new x", "/other y", "/added")
				b.occupy("x3")
				b.expect("/new channel_occupied private-x2", "/other channel_occupied private-y1", "/new channel_occupied private-x3", "/added channel_occupied private-x3")

				b.fail()
				change(c, "/new x", "/a x", "/other y", "/added") // the first URL returns as another webhook
				b.occupy("x4")
				b.expect("/new channel_occupied private-x4", "/a channel_occupied private-x4", "/added channel_occupied private-x4")

				change(c)
				b.occupy("x5")
				b.expect()
				change(c, "/new")
				b.occupy("x6")
				b.expect("/new channel_occupied private-x6")
			})
		})
	}
}

func TestPusherWebhookOfTheAPIKeepsItsProgress(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		b := newPusherBackend(c.App().CreateWithAllDialects().On(3))
		set := func(path, events string) {
			b.Change("PATCH", "/dialects/pusher", `{"webhooks":[{"url":"http://`+nodetest.BackendAddr+path+`","events":[`+events+`]}]}`)
		}
		ruleIDs := func() string {
			var list []struct{ ID string }
			b.Must(json.Unmarshal([]byte(b.Change("GET", "/rules?dialects=true", "")), &list))
			return fmt.Sprint(list)
		}
		b.occupy("earlier")
		set("/old", `"channel_occupied","client_event"`)
		sender := b.occupy("a")
		b.expect("/old channel_occupied private-a")

		b.fail("/old")
		b.occupy("b")
		b.Must(sender.Publish("private:a", "hello"))
		before := ruleIDs()
		b.expect()
		set("/new", `"channel_occupied","client_event"`)
		b.expect("/new channel_occupied private-b", "/new client_event private-a")
		if after := ruleIDs(); after != before || !strings.Contains(after, "pusher-") {
			b.Fatalf("the rules were %s, and are %s", before, after)
		}

		leader := c.Leader()
		leader.Kill()
		c.Start()
		b.occupy("c")
		b.expect("/new channel_occupied private-c")
	})
}
