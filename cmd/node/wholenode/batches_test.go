package wholenode

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

// multiPublisher sends one request of a dialect that publishes on several channels.
type multiPublisher struct {
	broadcast func(a *nodetest.App, channels []string, data string) error
	// item and batch make a request with different data for each channel.
	item  func(channel, data string) string
	batch func(a *nodetest.App, items string) error
}

func quoted(list []string) string {
	text, _ := json.Marshal(list)
	return string(text)
}

func succeeded(answer string, err error) error {
	if err == nil && strings.Contains(answer, `"error"`) {
		return fmt.Errorf("the answer is %s", answer)
	}
	return err
}

func ablyBatch(a *nodetest.App, specs string) error {
	return succeeded(a.Call("POST", a.URL("/messages?v=3&key="+a.Key), "["+specs+"]"))
}

func pusherPost(a *nodetest.App, path, body string) error {
	status, answer, err := a.Pusher().Call(a.T.Context(), "POST", path, nil, body)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("status %d: %s", status, answer)
	}
	return err
}

var multiPublishers = map[string]multiPublisher{
	"Ably": {
		broadcast: func(a *nodetest.App, channels []string, data string) error {
			return ablyBatch(a, fmt.Sprintf(`{"channels":%s,"messages":{"data":%q}}`, quoted(channels), data))
		},
		item: func(channel, data string) string {
			return fmt.Sprintf(`{"channels":%q,"messages":{"data":%q}}`, channel, data)
		},
		batch: ablyBatch,
	},
	"Centrifugo": {
		broadcast: func(a *nodetest.App, channels []string, data string) error {
			return succeeded(a.CentrifugoAPI("broadcast", fmt.Sprintf(`{"channels":%s,"data":%q}`, quoted(channels), data)))
		},
		item: func(channel, data string) string {
			return fmt.Sprintf(`{"publish":{"channel":%q,"data":%q}}`, channel, data)
		},
		batch: func(a *nodetest.App, items string) error {
			return succeeded(a.CentrifugoAPI("batch", `{"commands":[`+items+`]}`))
		},
	},
	"Pusher": {
		broadcast: func(a *nodetest.App, channels []string, data string) error {
			return pusherPost(a, "/events", fmt.Sprintf(`{"name":"e","channels":%s,"data":%q}`, strings.ReplaceAll(quoted(channels), ":", "-"), data))
		},
		item: func(channel, data string) string {
			return fmt.Sprintf(`{"name":"e","channel":%q,"data":%q}`, nodetest.PusherName(channel), data)
		},
		batch: func(a *nodetest.App, items string) error {
			return pusherPost(a, "/batch_events", `{"batch":[`+items+`]}`)
		},
	},
}

func TestBatchesAndBroadcasts(t *testing.T) {
	const latency, hookTime = 20 * time.Millisecond, 500 * time.Millisecond
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		c.Backend.HandleFunc("/hook", func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(hookTime)
			fmt.Fprint(w, `{"action":"accept"}`)
		})
		var channels []string
		for i := range 100 {
			channels = append(channels, fmt.Sprint("private:", i))
		}
		a := c.App().CreateWithAllDialects()
		first, last := a.MustOpen("ably/websocket", nodetest.Ann, channels[0]), a.On(1).MustOpen("ably/websocket", nodetest.Ann, channels[99])
		for i := range 3 {
			c.Network.Delay(nodetest.NodeIP(i), nodetest.NodeIP((i+1)%3), latency, 0)
		}
		broadcast := func(name string, p multiPublisher, limit time.Duration) {
			began := time.Now()
			a.Must(p.broadcast(a, channels, name))
			if took := time.Since(began); took > limit {
				t.Errorf("%s: a broadcast took %v, more than %v", name, took, limit)
			}
			first.Expect(name)
			last.Expect(name)
		}
		for name, p := range multiPublishers {
			broadcast(name+" at once", p, 10*latency) // one publish takes four times the latency
			var items []string
			for i := range 9 {
				items = append(items, p.item(channels[i%3], fmt.Sprint(name, " number ", i)))
			}
			a.Must(p.batch(a, strings.Join(items, ",")))
			text, err := first.Collect(time.Second)
			a.Must(err)
			if i, j, k := strings.Index(text, "number 0"), strings.Index(text, "number 3"), strings.Index(text, "number 6"); i < 0 || j < i || k < j {
				t.Errorf("%s: a batch arrived as %s", name, text)
			}
		}
		a.Change("POST", "/rules", `{"id":"check","source":"channel.before_publish","target":{"url":"http://`+nodetest.BackendAddr+`/hook"}}`)
		for name, p := range multiPublishers {
			broadcast(name+" through hooks", p, 8*hookTime) // at least 16 hooks run at a time
		}
	})
}
