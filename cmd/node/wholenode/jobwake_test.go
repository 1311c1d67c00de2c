package wholenode

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/packaging/libraries/go/backend"
)

const wakingGroup = `{"prefix":"private:","wake":["question"]}`

func waking(idle time.Duration) backend.WorkConfig {
	return backend.WorkConfig{Wake: []string{"question"}, IdleTimeout: idle}
}

func (c *chatApp) expectGroup(text string) {
	c.T.Helper()
	c.Expect(c.rest("GET", "/worker-groups/agents", ""), text)
}

var wakeCases = map[string]func(*chatApp){
	"an idle job ends, and only a question starts another": func(c *chatApp) {
		defer c.work(waking(2*time.Second), answerQuestions(0))()
		c.visit()
		c.ask("an answer that outlasts the idle time")
		c.expectReplies("complete: an answer that outlasts the idle time")
		c.send(chatChannel, "typing", "")
		c.expectGroup(`"total":0,"finished":1,"failed":0`)
		c.Expect(c.rest("GET", "/occupied", ""), chatChannel)
		c.ask("again")
		c.expectReplies("complete: an answer that outlasts the idle time", "complete: again")
	},
	"a handler finishes after each question of a batch": func(c *chatApp) {
		defer c.work(waking(0), func(ctx context.Context, job *backend.Job) error {
			job.Finish()
			for m, err := range job.Messages(ctx, backend.MessageOptions{}) {
				if err != nil {
					return err
				}
				return m.Reply("question", m.Text()) // its own messages wake nothing
			}
			return nil
		})()
		c.visit()
		c.rest("POST", "/channels/"+chatChannel+"/messages", `[{"name":"question","data":"a"},{"name":"question","data":"b"},{"name":"question","data":"c"}]`)
		c.expectReplies("complete: a", "complete: b", "complete: c")
		c.expectGroup(`"total":0,"finished":1,"failed":0`)
	},
	"a question on a vacant channel waits for the first worker": func(c *chatApp) {
		c.rest("PUT", "/worker-groups/agents", wakingGroup)
		c.ask("ignore", "why")
		time.Sleep(3 * time.Minute)
		c.expectGroup(`"total":1`)
		defer c.work(waking(0), answerQuestions(0))()
		c.expectReplies("complete: why")
		c.ask("poison pill poison")
		c.expectReplies("complete: why", "interrupted: poison pill ", "question.failed")
		c.expectGroup(`"total":0,"finished":0`)
	},
	"a question has its own time on a vacant channel": func(c *chatApp) {
		cfg := waking(0)
		cfg.VacatedTimeout = 10 * time.Second
		defer c.work(cfg, eachQuestion(func(_ *backend.Job, m *backend.Message) error {
			time.Sleep(6 * time.Second)
			return m.Reply("answer", m.Text())
		}))()
		c.ask("a")
		time.Sleep(5 * time.Second)
		c.ask("b")
		time.Sleep(time.Minute)
		c.expectReplies("complete: a", "complete: b")
	},
	"questions overtake tabs that have asked nothing": func(c *chatApp) {
		cfg := waking(10 * time.Second)
		cfg.Capacity = 1
		defer c.work(cfg, answerQuestions(0))()
		c.MustOpen("ably/websocket", nodetest.Ann, "private:1", "private:2", "private:3")
		time.Sleep(time.Second)
		c.send("private:vacant", "question", "why")
		time.Sleep(time.Second)
		c.visit()
		time.Sleep(time.Second)
		c.ask("why")
		time.Sleep(cfg.IdleTimeout)
		c.Expect(fmt.Sprint(c.history("private:vacant")), "complete")
		c.Expect(fmt.Sprint(c.history(chatChannel)), "complete")
	},
	"a rollback gives sleeping channels their jobs back": func(c *chatApp) {
		stop := c.work(waking(time.Second), answerQuestions(0))
		c.visit()
		time.Sleep(3 * time.Second)
		defer c.agent()()
		c.expectGroup(`"total":0`)
		stop()
		c.ask("why")
		c.expectReplies("complete: why")
	},
	"a handler that does not read the name is reported, and backs off": func(c *chatApp) {
		var jobs atomic.Int32
		defer c.work(backend.WorkConfig{Wake: []string{"prompt"}}, func(ctx context.Context, job *backend.Job) error {
			jobs.Add(1)
			return answerQuestions(0)(ctx, job)
		})()
		c.send(chatChannel, "prompt", "why")
		time.Sleep(time.Minute)
		c.Expect(c.rest("GET", "/worker-groups/agents/details", ""), "must read every name")
		if n := jobs.Load(); n > 10 {
			c.Fatalf("%d jobs ran in a minute", n)
		}
	},
	"the streamed reply of another group is a question": func(c *chatApp) {
		defer c.work(waking(0), answerQuestions(0))()
		defer c.work(backend.WorkConfig{Group: "critics", Wake: []string{"answer"}}, func(ctx context.Context, job *backend.Job) error {
			for m, err := range job.Messages(ctx, backend.MessageOptions{Names: []string{"answer"}}) {
				if err == nil {
					err = m.Reply("review", "read "+m.Text())
				}
				if err != nil {
					return err
				}
			}
			return nil
		})()
		c.ask("a b")
		c.expectReplies("complete: a b", "complete: read a b")
		c.Expect(c.rest("GET", "/worker-groups/critics", ""), `"total":0,"finished":0,"failed":0`)
	},
	"an erased question leaves no job behind": func(c *chatApp) {
		c.rest("PUT", "/worker-groups/agents", wakingGroup)
		c.rest("POST", "/channels/"+chatChannel+"/messages", `{"name":"question","data":"secret","clientId":"eve"}`)
		_, err := c.Admin("POST", "/messages/delete?app="+c.ID+"&client_id=eve", "")
		c.Must(err)
		time.Sleep(nodetest.Spread)
		defer c.work(waking(0), answerQuestions(0))()
		c.expectReplies()
		c.expectGroup(`"total":0,"finished":0,"failed":0`)
	},
	"invalid options are refused": func(c *chatApp) {
		defer c.agent()()
		c.expectRefusal("PUT", "", wakingGroup, "change their option wake")
		c.expectRefusal("PUT", "", `{"prefix":"private:","wake":["`+strings.Repeat("x", 1025)+`"]}`, "1025 bytes")
		c.expectRefusal("POST", "/workers/w", wakingGroup, "use job.messages")
	},
}

func (c *chatApp) expectRefusal(method, path, body, text string) {
	c.T.Helper()
	answer, err := c.Call(method, c.URL("/worker-groups/agents"+path+"?"+c.AblyQuery(nodetest.User{WithKey: true})), body)
	c.Expect(fmt.Sprint(answer, err), text)
}

func TestQuestionsWakeJobs(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		for name, test := range wakeCases {
			c.Go(name, func(a *nodetest.App) { test(newChatApp(a, `,"persist":"1h"`)) })
		}
	})
}

// A follower learns of a release up to 40 ms after the leader. The questions sweep over that time, on the channels of all owners.
func TestQuestionArrivesAsItsJobEnds(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(cluster *nodetest.Cluster) {
		c := newChatApp(cluster.App(), "")
		ended := make(chan struct{})
		defer c.work(waking(0), func(ctx context.Context, job *backend.Job) error {
			defer notify(ended)
			return answerQuestions(0)(ctx, job)
		})()
		c.Network.DefaultDelay(time.Millisecond, time.Millisecond)
		for i := range 60 {
			channel, delay := fmt.Sprint("private:", i), time.Duration(i)*time.Millisecond
			c.send(channel, "question", "first")
			select {
			case <-ended:
			case <-time.After(10 * time.Second):
				c.Fatalf("G15: %s had no job", channel)
			}
			time.Sleep(delay)
			c.send(channel, "question", "second")
			time.Sleep(600 * time.Millisecond)
			if history := c.history(channel); len(history) != 4 {
				c.Fatalf("G15: with a question %v after the job, the history is %v", delay, history)
			}
		}
		c.expectGroup(`"total":0,"finished":0,"failed":0`)
	})
}

// notify does nothing unless a receiver is waiting.
func notify(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

func TestOnlyWakingCostsCommits(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		c := newChatApp(cluster.App(), "")
		defer c.work(waking(100*time.Millisecond), answerQuestions(0))()
		c.visit()
		const questions = 30
		commits := func(pause time.Duration) int {
			before := appliedEntries(c.App)
			for range questions {
				c.ask("why")
				time.Sleep(pause)
			}
			return appliedEntries(c.App) - before
		}
		running, sleeping := commits(50*time.Millisecond), commits(200*time.Millisecond)
		if running > questions/3 || sleeping < questions || sleeping > 4*questions {
			c.Fatalf("%d questions took %d commits with a running job, and %d with a sleeping one", questions, running, sleeping)
		}
	})
}

// A long sleep must neither repeat an acknowledged question nor be reported as a gap.
func TestWakingAfterTheRetention(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		for _, idle := range []time.Duration{time.Second, 3 * time.Minute} {
			for _, namespace := range []string{"", `,"persist_last":"1h"`, `,"persist":"1h"`} {
				cluster.Go(fmt.Sprint(idle, namespace), func(a *nodetest.App) {
					c := newChatApp(a, namespace)
					a.Change("PUT", "/dialects/centrifugo", a.CentrifugoSettings(`{}`)) // its stream would store the messages
					time.Sleep(nodetest.Spread)
					var calls atomic.Int32
					defer c.work(waking(idle), answerObserved(0, func(*backend.Message) { calls.Add(1) }))()
					c.visit()
					c.ask("ignore")
					time.Sleep(4 * time.Minute)
					c.expectGroup(`"total":0`)
					c.ask("why")
					c.expectReplies("complete: why")
					if calls.Load() != 2 || c.reported() != "" {
						c.Fatalf("two questions caused %d calls, and the reports %q", calls.Load(), c.reported())
					}
				})
			}
		}
	})
}

// askAsJobsEnd is askQuestions for a group that wakes. It waits until each has reached a handler, because a later question would rescue a forgotten one.
func (s *jobSimulation) askAsJobsEnd(channel string) (i int) {
	for ; !s.calm.Load(); i++ {
		text := fmt.Sprint(i, []string{"", "", " streamed"}[s.roll(3)])
		s.send(channel, "question", text)
		for started := false; !started && !s.calm.Load(); {
			select {
			case <-s.ended[channel]:
			case <-time.After(5 * time.Second):
			}
			_, started = s.texts.Load(channel + " " + text)
		}
		if s.roll(2) == 0 {
			s.count("question at the end of a job")
			time.Sleep(time.Duration(s.roll(30_000)) * time.Microsecond)
		} else {
			time.Sleep(time.Duration(s.roll(4000)) * time.Millisecond)
		}
	}
	return i
}

func TestWakingJobsUnderFaults(t *testing.T) {
	t.Parallel()
	simulateJobs(t, (*jobSeeds+1)/2, leavingChats, jobsSleep)
}
