package wholenode

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/packaging/libraries/go/backend"
	"innkeeper/raftstore/raftstoretest"
)

func (c *chatApp) askAs(client string, questions ...string) {
	for _, text := range questions {
		c.rest("POST", "/channels/"+chatChannel+"/messages", fmt.Sprintf(`{"name":"question","data":%q,"clientId":%q}`, text, client))
	}
}

// expectErased checks that the word "secret" is in no history, and in no replay of the individual publishes.
func (c *chatApp) expectErased() {
	stream, err := c.CentrifugoAPI("history", `{"channel":"`+chatChannel+`","limit":-1}`)
	c.Must(err)
	user := c.MustOpen("ably/websocket", nodetest.Ann)
	defer user.Close()
	c.Must(user.Ask(`"action":11`, `"action":9`, `{"action":10,"channel":%q,"params":{"after":"%d"}}`, chatChannel, time.Now().Add(-time.Hour).UnixMilli()))
	replay, _ := user.Collect(time.Second)
	for _, text := range []string{fmt.Sprint(c.history(chatChannel)), stream, replay} {
		if strings.Contains(text, "secret") || !strings.Contains(text, "kept") {
			c.Fatalf("after the erasure, the channel has %s", text)
		}
	}
}

// quoteAnswers is a second group, which publishes before and after each of its replies to the first.
func quoteAnswers(ctx context.Context, job *backend.Job) error {
	for m, err := range job.Messages(ctx, backend.MessageOptions{Names: []string{"answer"}}) {
		if err == nil {
			err = cmp.Or(job.Publish("before", m.Text()), m.Reply("quote", "> "+m.Text()), job.Publish("after", m.Text()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func TestJobRepliesAreErasedWithTheirQuestions(t *testing.T) {
	erase := func(c *chatApp, selection string) {
		_, err := c.Admin("POST", "/messages/delete?app="+c.ID+"&"+selection, "")
		c.Must(err)
		time.Sleep(time.Second)
	}
	inProgress := func(c *chatApp, selection string) {
		c.askAs("eve", "secret a b secret c", "secret-queued", "secret queued too")
		time.Sleep(1500 * time.Millisecond)
		erase(c, selection)
		c.askAs("eve", "kept")
		c.expectReplies("complete: kept")
	}
	cases := map[string]func(*chatApp){
		"complete, failed and edited replies": func(c *chatApp) {
			c.askAs("bob", "kept")
			c.askAs("eve", "secret poison", "secret streamed secret", "secret")
			c.expectReplies("complete: kept", "interrupted: secret ", "question.failed", "complete: secret streamed secret", "complete: secret")
			messages := c.history(chatChannel)
			c.rest("PATCH", "/channels/"+chatChannel+"/messages/"+messages[len(messages)-1].Serial, `{"action":1,"name":"pinned"}`)
			erase(c, "client_id=eve")
			c.expectReplies("complete: kept")
		},
		"replies to replies": func(c *chatApp) {
			defer c.work(backend.WorkConfig{Group: "quotes"}, quoteAnswers)()
			c.askAs("eve", "secret")
			c.expectReplies("complete: secret", "complete: > secret")
			c.askAs("bob", "kept")
			erase(c, "client_id=eve")
			c.expectReplies("complete: kept", "complete: > kept")
		},
		"a client's answers in progress":  func(c *chatApp) { inProgress(c, "client_id=eve") },
		"a channel's answers in progress": func(c *chatApp) { inProgress(c, "channel="+chatChannel) },
	}
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		for name, test := range cases {
			for _, persist := range []string{"", `,"persist":"1h"`} {
				cluster.Go(name+persist, func(a *nodetest.App) {
					c := newChatApp(a, `,"mutable_messages":true`+persist)
					stop := c.agent()
					defer stop()
					c.visit()
					test(c)
					c.expectErased()
					stop()
					count := len(c.history(chatChannel))
					if persist != "" {
						time.Sleep(3 * time.Minute) // only the disk is left
					}
					defer c.agent()()
					c.expectErased()
					if messages := c.history(chatChannel); len(messages) != count {
						c.Fatalf("G15: the next job has turned %d messages into %v", count, messages)
					}
				})
			}
		}
	})
}

// expectFailures checks what every running node shows of the group.
func (c *chatApp) expectFailures(want, unwanted string) {
	for i, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		c.Eventually("the failures are as expected", func() error {
			group, err := c.On(i).Admin("GET", "/workers?group=agents&app="+c.ID, "")
			if err == nil && (!strings.Contains(group, want) || strings.Contains(group, unwanted)) {
				err = fmt.Errorf("node %d shows %s, want %q without %q", i, group, want, unwanted)
			}
			return err
		})
	}
}

func TestJobErrorsAreErased(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(cluster *nodetest.Cluster) {
		for _, selection := range []string{"client_id=eve", "channel=" + chatChannel} {
			cluster.Go(selection, func(a *nodetest.App) {
				c := newChatApp(a, "")
				defer c.work(backend.WorkConfig{}, eachQuestion(func(_ *backend.Job, m *backend.Message) error {
					time.Sleep(10 * time.Second)
					// An erasure cancels the question, and an error counts only if that has been acknowledged.
					return cmp.Or(m.Reply("answer", nil), fmt.Errorf("the model refuses %s", m.Text()))
				}))()
				c.visit()
				c.askAs("eve", "secret", "secret in progress")
				time.Sleep(14 * time.Second)
				c.expectFailures("secret", "erased")
				_, err := c.Admin("POST", "/messages/delete?app="+c.ID+"&"+selection, "")
				c.Must(err)
				c.expectFailures("erased", "secret")
				c.askAs("eve", "kept")
				time.Sleep(20 * time.Second)
				c.Expect(c.reported(), "secret in progress")
				c.expectFailures("refuses kept", "secret")
			})
		}
	})
}

// The cluster is quiet, so Raft itself would not compact its log. Package raftstore checks the content of real files.
func TestDeletionIsPendingWhileTheLogHasJobErrors(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(cluster *nodetest.Cluster) {
		c := newChatApp(cluster.App(), "")
		c.visit()
		for _, deleteGroup := range []bool{false, true} {
			time.Sleep(10 * time.Second) // the errors of jobs that start just after a deletion are never recorded
			c.work(backend.WorkConfig{}, func(_ context.Context, job *backend.Job) error { return fmt.Errorf("prompt of %s", job.Channel) })()
			if deleteGroup {
				_, err := c.Call("DELETE", c.URL("/worker-groups/agents"), "", "Authorization", "Bearer "+c.workerKey)
				c.Must(err)
			}
			quotes := func(n *nodetest.Node) bool { return raftstoretest.LogContains(t, n.Disk.Clone(), "prompt of") }
			if !slices.ContainsFunc(cluster.Nodes, quotes) {
				t.Fatal("no log has the error before the deletion")
			}
			_, err := c.Admin("POST", "/messages/delete?app="+c.ID+"&client_id=eve", "")
			c.Must(err)
			for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
				list, err := c.Admin("GET", "/messages/deletions", "")
				c.Must(err)
				if !strings.Contains(list, `"reason"`) {
					break
				}
				if time.Now().After(deadline) {
					t.Fatalf("the deletion is pending after a minute: %s", list)
				}
			}
			if slices.ContainsFunc(cluster.Nodes, quotes) {
				t.Fatal("the deletion is confirmed, but a log still has the error")
			}
		}
	})
}
