package wholenode

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/limits/resources"
)

// smallNodes returns options for nodes with a memory limit. other returns what a node uses apart from its channels. Each name, in the
// form "account/app", is an app of the configuration.
func smallNodes(nodes int, limit int64, other func(node int) int64, names ...string) (nodetest.Options, func(*nodetest.Cluster)) {
	guards := make([]*resources.Guard, nodes)
	options := nodetest.Options{Nodes: nodes, Manual: true, Tune: func(i int, o *node.Options) { o.Resources = guards[i] }}
	options.Configure = func(cfg *config.Config) {
		cfg.Channels.Retention, cfg.Cluster.Partitions = time.Hour, 32
		for _, name := range names {
			account, id, _ := strings.Cut(name, "/")
			cfg.Apps = append(cfg.Apps, config.App{ID: id, Account: account, Keys: []config.Key{{Key: id + ".root:secret", Capability: map[string][]string{"*": {"*"}}}}})
		}
	}
	return options, func(c *nodetest.Cluster) {
		for i := range guards {
			guard, sample := resources.SimulatedWith(limit, func() int64 { return other(i) })
			guards[i] = guard
			go sample(c.T.Context())
		}
		c.Start()
		time.Sleep(15 * time.Second)
	}
}

func numberedNames(format string, n int) (names []string) {
	for i := range n {
		names = append(names, strings.ReplaceAll(format, "#", fmt.Sprint(i)))
	}
	return names
}

// configured returns an app of smallNodes.
func configured(c *nodetest.Cluster, name string) tenant {
	a := c.App()
	_, a.ID, _ = strings.Cut(name, "/")
	a.Key = a.ID + ".root:secret"
	return tenant{a}
}

func (a tenant) publish(channel, bytes int) error {
	_, err := a.rest("POST", fmt.Sprint("/channels/room", channel, "/messages"), `{"data":"`+strings.Repeat("x", bytes)+`"}`)
	return err
}

// exhaust publishes messages of a size to some channels, until the app is refused by two plans in a row.
func (a tenant) exhaust(channels, bytes int) {
	for i, refused := 0, 0; refused < 2; i++ {
		if err := a.publish(i%channels, bytes); err != nil {
			a.Refused(err, "50004")
			refused++
			time.Sleep(200 * time.Millisecond)
		} else if refused = 0; i > 5000 {
			a.Fatalf("the app is never refused")
		}
	}
}

func (a tenant) appsOutOfMemory() []string {
	var status struct {
		Apps []string `json:"apps_out_of_memory"`
	}
	a.Must(json.Unmarshal([]byte(a.must(a.Admin("GET", "/cluster", ""))), &status))
	return status.Apps
}

func TestSmallAppsFindRoomBesideLargeOnes(t *testing.T) {
	const limit = 32 << 20
	small := numberedNames("customer#/small#", 20)
	for name, test := range map[string]struct {
		nodes int
		large []string
	}{
		"four apps of one account":  {3, numberedNames("big/large#", 4)},
		"200 accounts":              {1, numberedNames("big#/large#", 200)},
		"30 apps of the same owner": {1, numberedNames("customer0/large#", 30)},
	} {
		t.Run(name, func(t *testing.T) {
			options, start := smallNodes(test.nodes, limit, func(int) int64 { return 4 << 20 }, slices.Concat(test.large, small)...)
			nodetest.Run(t, options, func(c *nodetest.Cluster) {
				start(c)
				for _, name := range test.large {
					large := configured(c, name)
					large.exhaust(8, 50_000)
					large.exhaust(1, 1000)
				}
				for i, name := range small {
					a := tenant{configured(c, name).On(i % test.nodes)}
					reader := a.MustOpen("ably/websocket", nodetest.Ann, "room0")
					for range 2 {
						a.Must(a.publish(0, 100))
						reader.Expect("xxx")
						time.Sleep(time.Second)
					}
				}
				blamed := configured(c, small[0]).appsOutOfMemory()
				if !slices.Contains(blamed, "large0") || slices.ContainsFunc(blamed, func(app string) bool { return strings.HasPrefix(app, "small") }) {
					t.Errorf("the status names the apps %v", blamed)
				}
			})
		})
	}
}

func TestAnAppThatOnlySubscribesLocksNobodyOut(t *testing.T) {
	// A node has higher thresholds for a minute after the members have changed.
	for name, waits := range map[string][2]time.Duration{"on a settled node": {time.Minute, 0}, "on a new node": {0, time.Minute}} {
		t.Run(name, func(t *testing.T) { testSubscribingApp(t, waits[0], waits[1]) })
	}
}

func testSubscribingApp(t *testing.T, before, after time.Duration) {
	const limit, perClient = 16 << 20, 100
	var used atomic.Int64
	small := numberedNames("customer#/small#", 20)
	options, start := smallNodes(1, limit, func(int) int64 { return 9<<20 + used.Load() }, append(small, "big/large")...)
	nodetest.Run(t, options, func(c *nodetest.Cluster) {
		start(c)
		time.Sleep(before)
		large := configured(c, "big/large")
		subscribe := func() error {
			_, err := large.Open("ably/websocket", nodetest.Ann, numberedNames("room#", perClient)...)
			return err
		}
		for ; subscribe() == nil; time.Sleep(200 * time.Millisecond) {
			if used.Add(4096+perClient*600) > limit {
				large.Fatalf("the app is never refused")
			}
		}
		if used.Load() < 1<<20 {
			large.Fatalf("the app is refused at %d bytes, although the node has room", used.Load())
		}
		time.Sleep(after)
		for _, name := range small {
			a := configured(c, name)
			reader := a.MustOpen("ably/websocket", nodetest.Ann, "room0")
			used.Add(4096 + 600)
			a.Must(a.publish(0, 100))
			reader.Expect("xxx")
			time.Sleep(200 * time.Millisecond)
		}
		large.Refused(subscribe(), "50004", "share of this node's memory")
		large.AwaitStatus("clients of the app large", true)
	})
}

func TestARestartDoesNotLowerAShare(t *testing.T) {
	const limit, channels = 16 << 20, 64
	for stopped := range 3 {
		t.Run(fmt.Sprint("node ", stopped), func(t *testing.T) {
			var other [3]atomic.Int64
			options, start := smallNodes(3, limit, func(i int) int64 { return 4<<20 + other[i].Load() }, "big/large")
			nodetest.Run(t, options, func(c *nodetest.Cluster) {
				// The app fills its share of nodes that have 2% less memory, so it ends just below its share.
				setOther := func(bytes int64) {
					for i := range other {
						other[i].Store(bytes)
					}
				}
				setOther(limit / 50)
				start(c)
				a := tenant{configured(c, "big/large").On((stopped + 1) % 3)}
				a.exhaust(channels, 20_000)
				setOther(0)
				time.Sleep(nodetest.Spread)

				var done atomic.Bool
				var accepted atomic.Int64
				defer done.Store(true)
				c.Go("publisher", func(task *nodetest.App) {
					task.ID, task.Key = a.ID, a.Key
					publisher := tenant{task.On((stopped + 1) % 3)}
					for i := 0; !done.Load(); i++ {
						publisher.Must(publisher.publish(i%channels, 10))
						accepted.Add(1)
						time.Sleep(250 * time.Millisecond)
					}
				})
				a.Must(c.Nodes[stopped].Stop())
				setOther(limit / 25) // its clients have arrived, and stay
				other[stopped].Store(0)
				time.Sleep(20 * time.Second)
				c.Start()
				time.Sleep(20 * time.Second)
				if accepted.Load() < 100 {
					t.Errorf("only %d publishes were accepted", accepted.Load())
				}
			})
		})
	}
}
