package wholenode

import (
	"fmt"
	"net/url"
	"runtime"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/internal/testkit/process"
)

func TestAppendsAreJoined(t *testing.T) {
	limited := func(a *nodetest.App) { a.Change("PATCH", "/limits", `{"connectionInRate":{"hard":50}}`) }
	hooked := func(takes time.Duration) func(*nodetest.App) {
		return func(a *nodetest.App) { withAnswerHook(a, takes, strings.Clone) }
	}
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		for name, c := range map[string]struct {
			query       string
			prepare     func(*nodetest.App)
			least, most int
		}{
			"by default":         {"", nil, 95, 105},
			"in 500 ms":          {"appendRollupWindow=500", nil, 9, 11},
			"above the maximum":  {"appendRollupWindow=9000", nil, 9, 11},
			"without a window":   {"appendRollupWindow=0", nil, 601, 601},
			"under a rate limit": {"", limited, 95, 105},
			"behind a hook":      {"", hooked(30 * time.Millisecond), 50, 105},
			"behind a slow hook": {"", hooked(100 * time.Millisecond), 25, 45},
		} {
			cluster.Go(name, func(a *nodetest.App) {
				createForAnswers(a, "")
				if c.prepare != nil {
					c.prepare(a)
				}
				client := newAnswerClient(a, c.query, "{}")
				began := time.Now()
				client.stream(600, "")
				took := time.Since(began)
				n, _ := client.await(a, "the subscriber", client.sent)
				t.Logf("%s: %d messages in %v", name, n, took)
				if n < c.least || n > c.most || took > 4600*time.Millisecond {
					a.Fatalf("want %d to %d messages in about 4s", c.least, c.most)
				}
				time.Sleep(10 * time.Second)
				stats, err := a.Call("GET", a.URL("/stats?unit=month&key="+url.QueryEscape(a.Key)), "", "X-Ably-Version", "3")
				a.Must(err)
				a.Expect(stats, fmt.Sprintf(`"messages.inbound.realtime.messages.count":%d,`, n))
			})
		}
	})
}

func TestAppendsThatAreAwaitedStayFast(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		a := cluster.App()
		createForAnswers(a, "")
		took := func(query string, tokens int) time.Duration {
			c := newAnswerClient(a, query, "")
			serial := c.create("")
			began := time.Now()
			for range tokens {
				c.extend(serial, "x", "")
				c.settle()
			}
			return time.Since(began)
		}
		for _, latency := range []time.Duration{100 * time.Microsecond, 2 * time.Millisecond, 15 * time.Millisecond} {
			cluster.Network.DefaultDelay(latency, 0)
			if first := took("appendRollupWindow=500", 1); first != 2*latency {
				t.Errorf("the first token takes %v, want %v", first, 2*latency)
			}
			for _, tokens := range []int{50, 300} {
				if got, best := took("", tokens), 2*latency*time.Duration(tokens); got*9 > best*10 {
					t.Errorf("%d awaited appends take %v instead of %v", tokens, got, best)
				}
			}
		}
	})
}

func TestAppendsThatAreHeld(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		for name, then := range map[string]func(c *answerClient, serial string){
			"outlive a CLOSE":  func(c *answerClient, _ string) { c.session.Send(`{"action":7}`) },
			"outlive a socket": func(c *answerClient, _ string) { c.session.Goodbye() },
			"precede an update": func(c *answerClient, serial string) {
				c.publish(`{"action":1,"serial":%q,"data":"final"}`, serial)
				c.sent[serial] = "final"
			},
			"make room in a full window": func(c *answerClient, serial string) {
				for range 1000 {
					c.extend(serial, "x", "")
				}
				c.settle()
			},
			"keep the latest extras": func(c *answerClient, serial string) {
				c.extend(serial, "x", `,"extras":{"headers":{"n":1}}`)
				c.extend(serial, "y", `,"extras":{"headers":{"n":2}}`)
				c.extend(serial, "z", "")
				c.app.Must(c.session.Await(`"data":"ruxyz"`, ""))
				c.app.Expect(c.session.Last, `{"n":2}`)
			},
			"are rejected together": func(c *answerClient, serial string) {
				c.extend(serial, "de", "")
				c.settle()
				c.app.Expect(strings.Join(c.results, " "), ":000 error 42211 error 42211 error 42211")
				c.sent[serial] = "a"
			},
			"do not share the error of an invalid one": func(c *answerClient, serial string) {
				c.publish(`{"action":5,"serial":%q,"data":7}`, serial)
				c.extend(serial, "n", "")
				version := c.settle()
				c.app.Expect(strings.Join(c.results, " "), version+" error 40013 "+version)
			},
		} {
			cluster.Go(name, func(a *nodetest.App) {
				createForAnswers(a, "")
				withAnswerHook(a, 0, strings.Clone)
				c := newAnswerClient(a, "appendRollupWindow=500", "{}")
				serial := c.create("")
				time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second))) // a window begins
				for _, token := range []string{"a", "r", "u"} {
					c.extend(serial, token, "")
				}
				then(c, serial)
				time.Sleep(time.Second)
				expectAnswersInHistory(a, c.sent)
			})
		}
	})
}

func TestAppendsLeaveRoomForMessages(t *testing.T) {
	process.SkipSlow(t, "streams thousands of tokens")
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		converse := func(a *nodetest.App, turns, tokens int, more string) map[string]string {
			c := newAnswerClient(a, "appendRollupWindow=0", "")
			for range turns {
				c.create("question")
				c.stream(tokens, more)
			}
			return c.sent
		}
		cluster.Go("on disk", func(a *nodetest.App) {
			createForAnswers(a, `,"persist_messages":100`)
			sent := converse(a, 3, 300, "")
			time.Sleep(150 * time.Second) // they leave memory
			expectAnswersInHistory(a, sent)
		})
		cluster.Go("in memory", func(a *nodetest.App) {
			createForAnswers(a, "")
			absent := newAnswerClient(a, "", "{}")
			absent.session.Close()
			sent := converse(a, 6, 1000, `,"extras":{"headers":{"h":"`+strings.Repeat("x", 280)+`"}}`)
			expectAnswersInHistory(a, sent)
			absent.run(10 * time.Second)
			absent.await(a, "a subscriber that resumes", sent)
		})
	})
}

func TestAppendsThatAreSentWhole(t *testing.T) {
	process.SkipSlow(t, "streams thousands of tokens")
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		a := cluster.App()
		createForAnswers(a, "")
		rule := withAnswerWebhook(a)
		old := newAnswerClient(a, "v=4", "{}")
		old.stream(3000, "")
		for who, texts := range map[string]*answerTexts{"a rule": rule, "an SDK without appends": &old.answerTexts} {
			_, bytes := texts.await(a, who, old.sent)
			t.Logf("%s receives %d bytes", who, bytes)
			if bytes >= 10_000_000 { // it takes about 4 MB, and the whole answer for each append would take 25 MB
				t.Error("want less than 10 MB")
			}
		}
	})
}

// Allocations stand in for CPU time, which scripts/bench appends measures.
func TestAppendsDoNotSlowDownReads(t *testing.T) {
	process.SkipSlow(t, "streams thousands of tokens")
	nodetest.Run(t, nodetest.Options{Serial: true}, func(cluster *nodetest.Cluster) {
		allocations := func(tokens int) uint64 {
			a := cluster.App()
			createForAnswers(a, `,"persist":"1h"`)
			c := newAnswerClient(a, "appendRollupWindow=0", "")
			for range 30 {
				serial := c.create(strings.Repeat("word ", 100-tokens))
				for range tokens {
					c.extend(serial, "word ", "")
				}
			}
			c.settle()
			time.Sleep(4 * time.Minute) // they leave memory
			expectAnswersInHistory(a, c.sent)
			least := ^uint64(0)
			for range 5 {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				_, err := a.Call("GET", a.URL("/channels/"+answersChannel+"/messages?key="+url.QueryEscape(a.Key)), "")
				runtime.ReadMemStats(&after)
				a.Must(err)
				least = min(least, after.Mallocs-before.Mallocs)
			}
			return least
		}
		whole, streamed := allocations(0), allocations(100)
		t.Logf("reading 30 answers takes %d allocations, and %d if they were streamed", whole, streamed)
		if streamed > whole+30*50 {
			t.Error("want fewer than 50 more for each answer of 100 appends")
		}
	})
}
