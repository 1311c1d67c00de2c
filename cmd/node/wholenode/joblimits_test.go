package wholenode

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/packaging/libraries/go/backend"
)

func (c *chatApp) limit(limits string) {
	c.Change("PATCH", "/limits", limits)
	time.Sleep(nodetest.Spread)
}

// saturate uses up a rate of one per second, by taking each token at the instant at which it becomes available. stop returns how many
// requests were accepted.
func saturate(request func() error) (stop func() int) {
	var done atomic.Bool
	var wg sync.WaitGroup
	accepted := 0
	wg.Go(func() {
		for ; !done.Load(); time.Sleep(time.Second) {
			for request() == nil {
				accepted++
			}
		}
	})
	time.Sleep(7 * time.Millisecond)
	return func() int {
		done.Store(true)
		wg.Wait()
		return accepted
	}
}

func (c *chatApp) chatter() error {
	return publishWith(c.App, c.Key, chatChannel, `{"name":"typing"}`)
}

// answerAtRate checks that a new worker answers while users take all of a rate, and that its requests count toward that rate.
func (c *chatApp) answerAtRate(rate string, request func() error) {
	c.agent()()
	user := c.MustOpen("ably/websocket", nodetest.Ann, chatChannel)
	c.ask("a", "b c d", "e")
	c.limit(`{"` + rate + `":{"hard":1}}`)
	stop := saturate(request)
	defer c.agent()()
	text, _ := user.Collect(9 * time.Second)
	if accepted, replies := stop(), strings.Count(text, `"complete"`); replies != 3 || accepted < 5 || accepted > 10 {
		c.Fatalf("%d of 3 questions were answered, and users got %d of 11 tokens\n%s", replies, accepted, c.reported())
	}
	c.expectReplies("complete: a", "complete: b c d", "complete: e")
}

// eachQuestion returns a handler that gives each question one attempt.
func eachQuestion(handle func(*backend.Job, *backend.Message) error) backend.Handler {
	return func(ctx context.Context, job *backend.Job) error {
		for m, err := range job.Messages(ctx, backend.MessageOptions{Names: []string{"question"}, MaxAttempts: 1}) {
			if err == nil {
				err = handle(job, m)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// publishAtRate checks that a handler which publishes its progress shares a rate with users who would take all of it.
func (c *chatApp) publishAtRate(rate string) {
	c.agent()()
	user := c.MustOpen("ably/websocket", nodetest.Ann, chatChannel)
	c.ask("a")
	c.limit(`{"` + rate + `":{"hard":1}}`)
	stop := saturate(c.chatter)
	defer c.work(backend.WorkConfig{}, eachQuestion(func(job *backend.Job, m *backend.Message) error {
		return errors.Join(job.Publish("progress", "first"), job.Publish("progress", "second"), job.Publish("progress", "third"), m.Reply("answer", "a"))
	}))()
	text, _ := user.Collect(12 * time.Second)
	stop()
	if !regexp.MustCompile(`(?s)"first".*"typing".*"third".*"complete"`).MatchString(text) {
		c.Fatalf("the job and the users did not take turns: %.300s", text)
	}
}

// askUntilFull leaves questions for the next worker, in an app that is far above a limit.
func (c *chatApp) askUntilFull(limit string, questions ...string) {
	c.agent()()
	c.visit()
	c.ask(questions...)
	c.exhaust(limit)
	time.Sleep(5 * time.Second)
	if c.chatter() == nil {
		c.Fatalf("users can publish beyond %s", limit)
	}
}

// openJobStream returns the first line of a new stream.
func (c *chatApp) openJobStream() (string, io.Closer) {
	stream, err := c.Request("GET", c.URL("/jobs/stream"), "", "Authorization", "Bearer "+c.workerKey)
	c.Must(err)
	line, err := bufio.NewReader(stream).ReadString('\n')
	c.Must(err)
	return line, stream
}

var fullPlanCases = map[string]func(*chatApp){
	"users hold all connections": func(c *chatApp) {
		c.limit(`{"connections":{"hard":2}}`)
		c.visit()
		second := c.visit()
		defer c.agent()()
		c.ask("a")
		c.expectReplies("complete: a")
		second.Close()
		time.Sleep(nodetest.Spread)
		_, err := c.Open("ably/websocket", nodetest.Ann)
		c.Refused(err, "40150") // the worker counts
	},
	"the streams above the limit are bounded": func(c *chatApp) {
		c.limit(`{"connections":{"hard":1},"workers":{"hard":1}}`)
		c.visit()
		var streams []io.Closer
		for _, want := range []string{"opened", "opened", "40150"} {
			line, stream := c.openJobStream()
			defer stream.Close()
			c.Expect(line, want)
			streams = append(streams, stream)
		}
		defer c.work(backend.WorkConfig{}, answerQuestions(1))()
		c.ask("a")
		time.Sleep(20 * time.Second)
		group, err := c.Admin("GET", "/workers?group=agents&app="+c.ID, "")
		c.Must(err)
		c.Expect(group, "cannot receive messages", "raise the limit connections")
		streams[0].Close()
		c.expectReplies("complete: a")
	},
	"messageRate":        func(c *chatApp) { c.answerAtRate("messageRate", c.chatter) },
	"channelMessageRate": func(c *chatApp) { c.answerAtRate("channelMessageRate", c.chatter) },
	"apiRequestRate":     func(c *chatApp) { c.answerAtRate("apiRequestRate", c.chatter) },
	"connectionRate": func(c *chatApp) {
		c.answerAtRate("connectionRate", func() error {
			_, err := c.Open("ably/websocket", nodetest.Ann)
			return err
		})
	},
	"job.publish at messageRate":        func(c *chatApp) { c.publishAtRate("messageRate") },
	"job.publish at channelMessageRate": func(c *chatApp) { c.publishAtRate("channelMessageRate") },
	"retainedBytes": func(c *chatApp) {
		c.askUntilFull("retainedBytes", "a", "b c", "x poison", "ignore")
		stop := c.agent()
		defer stop()
		c.expectReplies("complete: a", "complete: b c", "interrupted: x ", "question.failed")
		stop()
		c.work(backend.WorkConfig{}, eachQuestion(func(_ *backend.Job, m *backend.Message) error {
			c.T.Errorf("G15: %q was not acknowledged", m.Text())
			return nil
		}))()
		c.Refused(c.chatter(), "retainedBytes")
	},
	"a reply beyond the overdraft waits, and keeps its attempt": func(c *chatApp) {
		c.askUntilFull("retainedBytes", "a", "b", "c", "d", "e", "f")
		long, user := strings.Repeat("x", 60_000), c.MustOpen("ably/websocket", nodetest.Ann, chatChannel)
		defer c.work(backend.WorkConfig{}, eachQuestion(func(_ *backend.Job, m *backend.Message) error { return m.Reply("answer", long) }))()
		first, _ := user.Collect(5 * time.Second)
		c.Expect(c.reported(), "retainedBytes")
		rest, _ := user.Collect(time.Minute)
		if prompt, late := strings.Count(first, `"complete"`), strings.Count(rest, `"complete"`); prompt != 4 || late != 2 {
			c.Fatalf("%d replies were prompt and %d late, want 4 and 2\n%s", prompt, late, c.reported())
		}
	},
	"a question expires while its reply is refused": func(c *chatApp) {
		c.agent()()
		c.visit()
		c.ask("a", "b")
		c.failHook()
		defer c.agent()()
		time.Sleep(200 * time.Second)
		c.Expect(c.reported(), "may have expired")
	},
	"an old question that is retained is not reported as expired": func(c *chatApp) {
		stop := c.work(backend.WorkConfig{FinishTimeout: 12 * time.Second}, answerQuestions(1))
		question := strings.Repeat("a ", 15) + "z"
		c.ask(question)
		c.visit()
		time.Sleep(time.Second)
		stop()
		defer c.agent()()
		c.expectReplies("complete: " + question)
		if c.reported() != "" {
			c.Fatalf("the workers have reported %s", c.reported())
		}
	},
	"a job acknowledges after the monthly quota is used up": func(c *chatApp) {
		c.agent()()
		c.visit()
		c.ask("a", "b")
		c.limit(`{"monthlyMessages":{"hard":1}}`)
		time.Sleep(5 * time.Second)
		c.Refused(c.chatter(), "40112")
		var read atomic.Int32
		for range 2 {
			c.work(backend.WorkConfig{}, func(ctx context.Context, job *backend.Job) error {
				for _, err := range job.Messages(ctx, backend.MessageOptions{}) {
					if err != nil {
						return err
					}
					read.Add(1)
				}
				return nil
			})()
		}
		if read.Load() != 2 {
			c.Fatalf("the jobs have read %d messages, want 2\n%s", read.Load(), c.reported())
		}
	},
}

func TestJobsOnAFullPlan(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		for name, test := range fullPlanCases {
			c.Go(name, func(a *nodetest.App) { test(newChatApp(a, "")) })
		}
	})
}

// The worker uses a gateway node, which has neither quota nor the worker groups.
func TestJobStreamCountsOnAnotherNode(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 1, Gateways: 1}, func(c *nodetest.Cluster) {
		fullPlanCases["users hold all connections"](newChatApp(c.App(), ""))
	})
}

// failHook adds a hook that is unavailable until repair is called. It then rejects the answer "rude".
func (c *chatApp) failHook() (repair func()) {
	var repaired atomic.Bool
	c.Backend.HandleFunc("/"+c.ID, func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case !repaired.Load():
			w.WriteHeader(http.StatusBadGateway)
		case strings.Contains(string(body), `"rude"`):
			io.WriteString(w, `{"action":"reject"}`)
		default:
			io.WriteString(w, `{"action":"accept"}`)
		}
	})
	c.Change("POST", "/rules", `{"id":"check","source":"channel.before_publish","target":{"url":"http://`+nodetest.BackendAddr+`/`+c.ID+`"}}`)
	return func() { repaired.Store(true) }
}

// exhaust sets a limit that the app has already exceeded.
func (c *chatApp) exhaust(name string) {
	c.limit(`{"` + name + `":{"hard":1}}`)
}

// Each outage begins in the middle of an answer that has only one attempt.
func TestJobsKeepAttemptsThroughOutages(t *testing.T) {
	const question, long = "a b c d e f g h i j", 150 * time.Second // two jobs give up
	outages := map[string]func(c *chatApp, deploy func()) (repair func()){
		"a hook fails briefly": func(c *chatApp, _ func()) func() {
			defer time.Sleep(20 * time.Second)
			return c.failHook()
		},
		"a hook fails for long": func(c *chatApp, _ func()) func() {
			defer time.Sleep(long)
			return c.failHook()
		},
		"a hook fails during a deployment": func(c *chatApp, deploy func()) func() {
			defer deploy()
			return c.failHook()
		},
	}
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		for name, outage := range outages {
			cluster.Go(name, func(a *nodetest.App) {
				c := newChatApp(a, `,"persist":"1h"`)
				stop := c.work(backend.WorkConfig{}, answerQuestions(1))
				defer func() { stop() }()
				c.visit()
				c.ask(question, "x poison")
				time.Sleep(time.Second)
				repair := outage(c, func() {
					stop()
					stop = c.work(backend.WorkConfig{}, answerQuestions(1))
				})
				c.Expect(c.reported(), "(code ")
				repair()
				c.expectReplies("complete: "+question, "interrupted: x ", "question.failed")
			})
		}
		cluster.Go("a hook's rejection uses attempts", func(a *nodetest.App) {
			c := newChatApp(a, "")
			c.failHook()()
			defer c.agent()()
			c.visit()
			c.ask("rude.", "polite")
			c.expectReplies("question.failed", "complete: polite")
		})
	})
}

func TestJobsAtTheLimitOfStoredBytes(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		c := newChatApp(cluster.App(), `,"persist":"1h"`)
		c.agent()()
		c.visit()
		c.ask("a", "b c", "x poison")
		c.Must(cluster.Nodes[0].Reload(func(cfg *config.Config) { cfg.Channels.PersistAppBytes = 1 }))
		time.Sleep(nodetest.Spread)
		c.Refused(c.chatter(), "persist_app_bytes")
		stop := c.agent()
		defer stop()
		c.expectReplies("complete: a", "complete: b c", "interrupted: x ", "question.failed")
		c.Refused(c.chatter(), "persist_app_bytes")
		stop()

		var stored atomic.Int32
		defer c.work(backend.WorkConfig{}, func(ctx context.Context, job *backend.Job) error {
			for ctx.Err() == nil && job.Publish("progress", strings.Repeat("x", 60_000)) == nil {
				stored.Add(1)
				time.Sleep(time.Second)
			}
			return nil
		})()
		time.Sleep(40 * time.Second)
		c.Expect(c.reported(), "persist_app_bytes")
		if n := stored.Load(); n < 16 || n > 21 {
			t.Errorf("a job has stored %d messages of 60 KB above the limit, want about 1 MiB", n)
		}
	})
}

func TestJobKeepsItsAttemptOnAFullDisk(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		const question = "a b c d e f g h i j"
		c, disk := newChatApp(cluster.App(), `,"persist":"1h"`), cluster.Nodes[0].Files
		defer c.work(backend.WorkConfig{}, answerQuestions(1))()
		c.visit()
		c.ask(question)
		time.Sleep(time.Second)
		disk.SetSize(8e9)
		disk.SetFree(1e8)
		time.Sleep(150 * time.Second)
		c.Expect(c.reported(), "is full")
		disk.SetFree(4e9)
		c.expectReplies("complete: " + question)
	})
}
