package wholenode

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

// stateHook counts the events that a webhook accepts, by type.
type stateHook struct {
	mu    sync.Mutex
	down  bool
	types map[string]int
}

func (h *stateHook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var batch struct{ Events []struct{ Type string } }
	err := json.NewDecoder(r.Body).Decode(&batch)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil || h.down {
		http.Error(w, "down", http.StatusServiceUnavailable)
		return
	}
	for _, e := range batch.Events {
		h.types[e.Type]++
	}
}

func (h *stateHook) setDown(down bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.down = down
}

func (h *stateHook) await(a *nodetest.App, want string) {
	a.T.Helper()
	a.Eventually("the webhook has its events", func() error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if got := fmt.Sprint(h.types); got != want {
			return fmt.Errorf("it has %s, want %s", got, want)
		}
		return nil
	})
}

// withStateHook creates an app with a webhook for state events.
func withStateHook(a *nodetest.App) *stateHook {
	h := &stateHook{types: map[string]int{}}
	a.Create().Backend.Handle("/"+a.ID, h)
	a.Change("POST", "/rules", `{"id":"state","source":"channel.state","target":{"url":"http://`+nodetest.BackendAddr+`/`+a.ID+`"}}`)
	time.Sleep(nodetest.Spread)
	return h
}

// occupyRooms causes n occupied events.
func occupyRooms(a *nodetest.App, prefix string, n int) {
	for first := 0; first < n; first += 200 {
		var names []string
		for i := first; i < min(first+200, n); i++ {
			names = append(names, fmt.Sprint(prefix, i))
		}
		a.MustOpen("ably/websocket", nodetest.User{WithKey: true}, names...)
	}
}

func appliedEntries(a *nodetest.App) int {
	metrics, err := a.Admin("GET", "/metrics", "")
	a.Must(err)
	n, err := strconv.Atoi(regexp.MustCompile(`innkeeper_log_index\{reached="applied"\} (\d+)`).FindStringSubmatch(metrics)[1])
	a.Must(err)
	return n
}

// An idle rule that commits its cursor would add at least one entry, after events of other apps or after a restart.
func TestIdleRulesWriteNoEntries(t *testing.T) {
	t.Parallel()
	const idle = 300
	var control, crowded entryCounts
	t.Run("control", func(t *testing.T) { control = entriesBesideIdleRules(t, 0) })
	t.Run("idle rules", func(t *testing.T) { crowded = entriesBesideIdleRules(t, idle) })
	t.Logf("%+v entries without idle rules, and %+v with %d", control, crowded, idle)
	if crowded.events-control.events > idle/3 || crowded.restart-control.restart > idle/3 {
		t.Error("idle rules write entries")
	}
}

// entryCounts says how many entries ten events and a restart add to the partition log.
type entryCounts struct{ events, restart int }

func entriesBesideIdleRules(t *testing.T, idle int) (counts entryCounts) {
	manyApps := func(c *config.Config) {
		for i := range idle {
			target := config.Target{URL: "http://" + nodetest.BackendAddr + "/idle", Format: "innkeeper", Timeout: new(config.DefaultTargetTimeout)}
			c.Apps = append(c.Apps, config.App{ID: fmt.Sprint("idle", i), Rules: []config.Rule{{ID: "state", Source: "channel.state", Target: target}}})
		}
	}
	// Serial makes Run return only after the test, so that the caller can compare the counts.
	nodetest.Run(t, nodetest.Options{Configure: manyApps, Serial: true}, func(c *nodetest.Cluster) {
		a := c.App()
		hook := withStateHook(a)
		before := appliedEntries(a)
		for i := range 10 {
			occupyRooms(a, fmt.Sprint("room", i, "-"), 1)
			time.Sleep(1500 * time.Millisecond)
		}
		hook.await(a, "map[occupied:10]")
		counts.events = appliedEntries(a) - before
		c.Nodes[0].Kill()
		c.Start()
		time.Sleep(nodetest.Spread)
		counts.restart = appliedEntries(a) - before - counts.events
	})
	return counts
}

func TestWhoeverFillsTheLogLosesEventsFirst(t *testing.T) {
	smallLog := func(c *config.Config) {
		c.StateEvents.Retention, c.StateEvents.RetentionMax = 100, 400
		c.StateEvents.RestartGrace = 30 * time.Second
	}
	nodetest.Run(t, nodetest.Options{Configure: smallLog}, func(c *nodetest.Cluster) {
		small, idle, big := c.App(), c.App(), c.App().Create()
		smallHook, idleHook := withStateHook(small), withStateHook(idle)
		pull := func(a *nodetest.App, after int) (string, error) {
			return a.Call("GET", a.URL(fmt.Sprintf("/events?after=%d&key=%s", after, url.QueryEscape(a.Key))), "")
		}

		// The cursors of idle rules are swept, so they do not block the trim.
		for i := range 8 {
			occupyRooms(big, fmt.Sprint("slow", i, "-"), 60)
			time.Sleep(2 * time.Second)
		}

		smallHook.setDown(true)
		occupyRooms(small, "room", 41)
		occupyRooms(big, "burst", 600)
		c.Nodes[0].Kill()
		c.Start()
		answer, err := pull(small, 480)
		small.Must(err)
		small.Expect(answer, `"channel":"room0"`, `"channel":"room40"`)
		_, err = pull(big, 480)
		big.Refused(err, "40011")
		smallHook.setDown(false)
		smallHook.await(small, "map[occupied:41 vacated:41]")
		occupyRooms(idle, "room", 1)
		idleHook.await(idle, "map[occupied:1]")
	})
}
