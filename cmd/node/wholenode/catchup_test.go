package wholenode

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

// catchUpFeed publishes messages whose data counts from 0.
type catchUpFeed struct {
	*nodetest.App
	channel string
	serials []string // by number
}

func (n *catchUpFeed) publish(count int) {
	n.T.Helper()
	var messages []string
	for i := range count {
		messages = append(messages, fmt.Sprintf(`{"data":"#%d#"}`, len(n.serials)+i))
	}
	answer, err := n.Call("POST", n.URL("/channels/"+n.channel+"/messages?"+n.AblyQuery(nodetest.User{WithKey: true})), "["+strings.Join(messages, ",")+"]")
	n.Must(err)
	var result struct{ Serials []string }
	if n.Must(json.Unmarshal([]byte(answer), &result)); len(result.Serials) != count {
		n.Fatalf("the publish returned %s", answer)
	}
	n.serials = append(n.serials, result.Serials...)
}

// attach returns when it has sent the request. fields are further JSON fields, each behind a comma.
func (n *catchUpFeed) attach(query, after, fields string) *nodetest.Session {
	n.T.Helper()
	s, err := n.Dial("/?v=3&format=json&"+query, false)
	n.Must(err)
	n.Must(s.Await(`"action":4,`, `"error":`))
	n.Must(s.Send(fmt.Sprintf(`{"action":10,"channel":%q,"params":{"after":%q,"rewind":"1"}%s}`, n.channel, after, fields)))
	return s
}

var feedMessage = regexp.MustCompile(`#(\d+)#`)

// expect checks that a session receives exactly the messages from a number on, and returns all that it has received.
func (n *catchUpFeed) expect(what string, s *nodetest.Session, first int) string {
	n.T.Helper()
	text, err := s.Collect(time.Second)
	n.Must(err)
	s.Close()
	var want []string
	for i := first; i < len(n.serials); i++ {
		want = append(want, fmt.Sprintf("#%d#", i))
	}
	if got := feedMessage.FindAllString(text, -1); !slices.Equal(got, want) {
		n.Fatalf("%s: received %d messages, want %d from #%d: %.600s", what, len(got), len(want), first, text)
	}
	return text
}

func (n *catchUpFeed) expectComplete(what string, s *nodetest.Session, first int) string {
	n.T.Helper()
	text := n.expect(what, s, first)
	if strings.Contains(text, `"code":`) {
		n.Fatalf("%s: a gap was reported: %.600s", what, text)
	}
	return text
}

func TestCatchUp(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		now := func() string { return fmt.Sprint(time.Now().UnixMilli()) }
		start := func(a *nodetest.App) (*catchUpFeed, string) {
			n := &catchUpFeed{App: a.CreateWithAllDialects().On(3), channel: "private:doc"}
			return n, n.AblyQuery(nodetest.User{WithKey: true})
		}

		c.Go("a job reads several pages, and then the live messages", func(a *nodetest.App) {
			n, _ := start(a)
			n.publish(3)
			time.Sleep(time.Second)
			n.MustOpen("ably/websocket", nodetest.Ann, n.channel)
			for range 25 {
				n.publish(50)
			}
			job := (&apiWorker{App: n.App, id: "one"}).next().Start[0]
			s := n.attach("accessToken="+job.Token, job.After, "")
			for range 20 {
				n.publish(2)
			}
			a.Expect(n.expectComplete("the job", s, 0), `"after":"`+job.After+`"`)
		})

		c.Go("a job learns of a gap only if messages of the occupancy have expired", func(a *nodetest.App) {
			n, _ := start(a)
			time.Sleep(5 * time.Minute)
			user := n.MustOpen("ably/websocket", nodetest.Ann, n.channel)
			go func() {
				for range user.Messages {
				}
			}()
			job := (&apiWorker{App: n.App, id: "one", settings: `,"lease_ms":240000`}).next().Start[0]
			n.expectComplete("a new channel", n.attach("accessToken="+job.Token, job.After, ""), 0)
			n.publish(1)
			time.Sleep(3 * time.Minute)
			a.Expect(n.expect("an expired message", n.attach("accessToken="+job.Token, job.After, ""), 1), "90003")
		})

		c.Go("after each message", func(a *nodetest.App) {
			n, key := start(a)
			for _, count := range []int{3, 1, 2} {
				n.publish(count)
			}
			for i, serial := range n.serials {
				text := n.expectComplete(serial, n.attach(key, serial, ""), i+1)
				if i < 2 { // the rest of a publish keeps its serials
					a.Expect(text, n.serials[2])
				}
				s, err := n.Stream("GET", "/sse?v=1.2&channels="+n.channel+"&after="+url.QueryEscape(serial)+"&"+key, "")
				a.Must(err)
				n.expectComplete("an event stream", s, i+1)
			}
			publish := func(i int) string { return n.serials[i][:strings.LastIndexByte(n.serials[i], ':')] }
			n.expectComplete("a channel serial", n.attach(key, publish(0), ""), 3)

			s := n.attach(key, n.serials[1], "")
			a.Must(s.Await(`"action":11,`, `"error":`))
			var attached struct{ ChannelSerial string }
			a.Must(json.Unmarshal([]byte(s.Last), &attached))
			s.Close()
			const resumes = `,"flags":32`
			n.expectComplete("a resume before the first message", n.attach(key, n.serials[1], resumes+`,"channelSerial":"`+attached.ChannelSerial+`"`), 2)
			n.expectComplete("a later resume", n.attach(key, n.serials[1], resumes+`,"channelSerial":"`+publish(3)+`"`), 4)
			n.expectComplete("a resume without a position", n.attach(key, n.serials[1], resumes), 6)
		})

		c.Go("quiet channels and expired messages", func(a *nodetest.App) {
			n, key := start(a)
			n.MustOpen("ably/websocket", nodetest.Ann, n.channel)
			began := now()
			n.publish(2)
			time.Sleep(time.Second)
			for _, after := range []string{now(), fmt.Sprint(time.Now().Add(time.Hour).UnixMilli())} {
				s, first := n.attach(key, after, ""), len(n.serials)
				time.Sleep(time.Second)
				n.publish(1)
				n.expectComplete("a time after the last message", s, first)
			}
			time.Sleep(3 * time.Minute)
			n.expectComplete("a time after the expired messages", n.attach(key, now(), ""), 4)
			n.publish(1)
			for _, after := range []string{"0", began, n.serials[0]} {
				a.Expect(n.expect("an expired position", n.attach(key, after, ""), 4), "90003", "parameter after")
			}
		})

		c.Go("invalid values", func(a *nodetest.App) {
			n, key := start(a)
			for after, want := range map[string]string{
				"1797610919": "must be in milliseconds", "1797610919000000": "must be in milliseconds", "": "serial of a message", "-5": "serial of a message",
				"2026-01-01T00:00:00Z": "serial of a message", "aBcD:0:0": "serial of a message",
			} {
				a.Refused(n.attach(key, after, "").Await(`"action":11,`, `"error":`), "40003", want)
			}
		})
	})
}
