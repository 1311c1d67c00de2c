package wholenode

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

// inbox is the target of a message rule. The data of every test message begins with "m-".
type inbox struct {
	mu      sync.Mutex
	down    bool
	rejects string // it answers 400 to requests that contain this
	texts   []string
	gaps    int
}

// testMessage includes the name of the field, because a random ID can contain "m-" too.
var testMessage = regexp.MustCompile(`"data":\s*"(m-[\w-]+)`)

func testMessagesIn(body string) (texts []string) {
	for _, match := range testMessage.FindAllStringSubmatch(body, -1) {
		texts = append(texts, match[1])
	}
	return texts
}

func (b *inbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a broken request has no messages
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.down:
		w.WriteHeader(http.StatusServiceUnavailable)
	case b.rejects != "" && strings.Contains(string(body), b.rejects):
		w.WriteHeader(http.StatusBadRequest)
	default:
		b.texts = append(b.texts, testMessagesIn(string(body))...)
		b.gaps += strings.Count(string(body), `"type":"gap"`)
	}
}

func (b *inbox) setDown(down bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.down = down
}

// received returns the accepted messages in sorted order, with their repetitions.
func (b *inbox) received() (texts []string, gaps int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(slices.Values(b.texts)), b.gaps
}

// await waits until the target has accepted each of some messages once, and no other message or gap item. On several nodes, a message can
// repeat, because partitions move while the nodes stop and start.
func (b *inbox) await(a *nodetest.App, want []string) {
	a.T.Helper()
	want = slices.Sorted(slices.Values(want))
	check := func() error {
		got, gaps := b.received()
		if len(a.Nodes) > 1 {
			got = slices.Compact(got)
		}
		if !slices.Equal(got, want) || gaps > 0 {
			return fmt.Errorf("the target has %d gap items and %v, want %v", gaps, got, want)
		}
		return nil
	}
	a.Eventually("the messages are delivered", check)
	time.Sleep(20 * time.Second)
	a.Must(check())
}

var messageRule = config.Rule{ID: "all", Source: "channel.message", Target: config.Target{URL: "http://" + nodetest.BackendAddr + "/inbox"}}

// withInbox runs a cluster whose app "demo" has messageRule, and the settings of the namespace "chat".
func withInbox(t *testing.T, nodes int, chat config.Namespace, test func(*nodetest.App, *inbox)) {
	chat.ID = "chat"
	configure := func(c *config.Config) {
		c.Apps[0].Rules, c.Apps[0].Namespaces = []config.Rule{messageRule}, []config.Namespace{chat}
	}
	nodetest.Run(t, nodetest.Options{Nodes: nodes, Configure: configure}, func(c *nodetest.Cluster) {
		target := &inbox{}
		c.Backend.Handle("/inbox", target)
		test(c.Demo(), target)
	})
}

// publishTexts publishes n messages, in turn to some channels of the namespace "chat", and returns their texts.
func publishTexts(a *nodetest.App, label string, n, channels int) (texts []string) {
	a.T.Helper()
	for i := range n {
		texts = append(texts, fmt.Sprintf("m-%s-%03d", label, i))
		publishText(a, fmt.Sprint("chat:", i%channels), texts[i])
	}
	return texts
}

func publishText(a *nodetest.App, name, text string) {
	a.T.Helper()
	body, _ := json.Marshal(map[string]string{"data": text}) // strings always encode
	_, err := a.Call("POST", a.URL("/channels/"+name+"/messages?key="+a.Key), string(body))
	a.Must(err)
}

// visibleTexts returns the messages in the history of a channel, the newest first.
func visibleTexts(a *nodetest.App, name string) []string {
	a.T.Helper()
	body, err := a.Call("GET", a.URL("/channels/"+name+"/messages?key="+a.Key), "")
	a.Must(err)
	return testMessagesIn(body)
}

// restartAll ends all nodes, and starts them again.
func restartAll(a *nodetest.App, kill bool) {
	var stopping sync.WaitGroup
	for _, n := range a.Nodes {
		if kill {
			n.Kill()
		} else {
			stopping.Go(func() { _ = n.Stop() }) // the last nodes have no quorum for a handover
		}
	}
	stopping.Wait()
	a.Start()
}

// eachRestart runs a test for each way to restart a cluster, with and without a publish afterwards.
func eachRestart(t *testing.T, chat config.Namespace, afterwards func(*nodetest.App)) {
	for _, nodes := range []int{1, 3} {
		for _, kill := range []bool{false, true} {
			for _, later := range []int{0, 5} {
				t.Run(fmt.Sprintf("nodes=%d,kill=%t,later=%d", nodes, kill, later), func(t *testing.T) {
					withInbox(t, nodes, chat, func(a *nodetest.App, target *inbox) {
						want := publishTexts(a, "delivered", 2, 2)
						target.await(a, want)
						target.setDown(true)
						want = append(want, publishTexts(a, "waiting", 10, 5)...)
						time.Sleep(2 * time.Second)
						restartAll(a, kill)
						want = append(want, publishTexts(a, "later", later, 5)...)
						afterwards(a)
						target.setDown(false)
						target.await(a, want)
					})
				})
			}
		}
	}
}

func TestStoredMessagesAreDeliveredAfterARestart(t *testing.T) {
	eachRestart(t, config.Namespace{Persist: new(time.Hour)}, func(*nodetest.App) {})
}

// A rule in the file has no time of creation. It must still receive nothing that was published while no rule selected the channel.
func TestRuleInTheFileReceivesNoEarlierHistory(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			withInbox(t, nodes, config.Namespace{Persist: new(time.Hour)}, func(a *nodetest.App, target *inbox) {
				restartWith := func(rules ...config.Rule) {
					for _, n := range a.Nodes {
						n.Config.Apps = slices.Clone(n.Config.Apps)
						n.Config.Apps[0].Rules = rules
					}
					restartAll(a, false)
					time.Sleep(time.Minute) // the cluster adopts the changed file
				}
				want := publishTexts(a, "selected", 2, 2)
				target.await(a, want)
				restartWith()
				publishTexts(a, "unselected", 4, 4)
				time.Sleep(5 * time.Minute)
				restartWith(messageRule)
				target.await(a, want)

				target.setDown(true)
				want = append(want, publishTexts(a, "waiting", 4, 4)...)
				restartAll(a, true)
				target.setDown(false)
				target.await(a, want)
			})
		})
	}
}
