package wholenode

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

const answersChannel = "ai:room"

// answerPiece is a message in a frame, a history page or a webhook.
type answerPiece struct {
	Action       int
	Serial, Data string
}

// answerTexts is what a receiver has assembled.
type answerTexts struct {
	mu              sync.Mutex
	bySerial        map[string]string
	messages, bytes int
}

func (t *answerTexts) add(bytes int, pieces ...answerPiece) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.bySerial == nil {
		t.bySerial = map[string]string{}
	}
	for _, m := range pieces {
		if m.Action != 5 {
			t.bySerial[m.Serial] = ""
		}
		t.bySerial[m.Serial] += m.Data
	}
	t.messages, t.bytes = t.messages+len(pieces), t.bytes+bytes
}

// await waits for exactly these texts, and returns how much was received.
func (t *answerTexts) await(a *nodetest.App, who string, want map[string]string) (messages, bytes int) {
	a.T.Helper()
	a.Eventually(who+" has the exact texts", func() error {
		t.mu.Lock()
		defer t.mu.Unlock()
		messages, bytes = t.messages, t.bytes
		for serial, text := range want {
			got, i := t.bySerial[serial], 0
			for i < min(len(got), len(text)) && got[i] == text[i] {
				i++
			}
			if got != text {
				return fmt.Errorf("G17: from byte %d, %s is %.60q, want %.60q", i, serial, got[i:], text[i:])
			}
		}
		if !maps.Equal(t.bySerial, want) {
			return fmt.Errorf("G17: %d messages, want %d", len(t.bySerial), len(want))
		}
		return nil
	})
	return messages, bytes
}

// answerClient resumes and repeats its unanswered publishes as an Ably SDK does. It reads only within run.
type answerClient struct {
	answerTexts
	app        *nodetest.App
	query      string
	attach     string // the channel's parameters in JSON; empty for a client that only publishes
	session    *nodetest.Session
	node       int
	key, at    string
	unanswered []string
	results    []string // the serial that each publish got, or "error" and the code
	repeated   int
	sent       map[string]string // the texts by serial
}

func newAnswerClient(a *nodetest.App, query, attach string) *answerClient {
	c := &answerClient{app: a, query: query, attach: attach, sent: map[string]string{}}
	c.connect()
	c.run(100 * time.Millisecond)
	return c
}

// connect uses the next node that accepts the client. Whatever the previous connection has not read is lost.
func (c *answerClient) connect() {
	if c.session != nil {
		c.session.Close()
	}
	c.app.Eventually("a node accepts the client", func() (err error) {
		c.node = (c.node + 1) % len(c.app.Nodes)
		c.session, err = c.app.On(c.node).Dial("/?"+c.query+"&v=6&agent=test&format=json&key="+url.QueryEscape(c.app.Key)+"&resume="+url.QueryEscape(c.key), false)
		if err != nil {
			return err
		}
		return c.session.Await(`"action":4,`, `"error":`)
	})
	c.key = nodetest.ConnectionKey.FindStringSubmatch(c.session.Last)[1]
	if c.attach != "" {
		c.session.Send(fmt.Sprintf(`{"action":10,"channel":%q,"channelSerial":%q,"params":%s}`, answersChannel, c.at, c.attach))
	}
	for _, frame := range c.unanswered {
		c.session.Send(frame)
	}
	c.repeated += len(c.unanswered)
}

func (c *answerClient) run(d time.Duration) { c.runUntil(d, func() bool { return false }) }

func (c *answerClient) runUntil(d time.Duration, done func() bool) {
	for timeout := time.After(d); !done(); {
		select {
		case text, open := <-c.session.Messages:
			if open {
				c.handle(text)
			} else {
				c.connect()
			}
		case <-timeout:
			return
		}
	}
}

func (c *answerClient) handle(text string) {
	var f struct {
		Action, MsgSerial, Count int
		ChannelSerial            string
		Messages                 []answerPiece
		Res                      []struct{ Serials []string }
		Error                    struct{ Code int }
	}
	json.Unmarshal([]byte(text), &f) // the end of a connection is not JSON
	switch f.Action {
	case 1, 2:
		if f.MsgSerial != len(c.results) || f.Count > len(c.unanswered) {
			c.app.Fatalf("G17: after %d results, with %d outstanding, the client got %s", len(c.results), len(c.unanswered), text)
		}
		for i := range f.Count {
			result := fmt.Sprint("error ", f.Error.Code)
			if f.Action == 1 {
				result = f.Res[i].Serials[0]
			}
			c.results = append(c.results, result)
		}
		c.unanswered = c.unanswered[f.Count:]
	case 11, 15:
		c.at = f.ChannelSerial
		c.add(len(text), f.Messages...)
	}
}

func (c *answerClient) publish(format string, args ...any) {
	frame := fmt.Sprintf(`{"action":15,"channel":%q,"msgSerial":%d,"messages":[%s]}`, answersChannel, len(c.results)+len(c.unanswered), fmt.Sprintf(format, args...))
	c.unanswered = append(c.unanswered, frame)
	c.session.Send(frame) // run notices a broken connection
}

// settle waits until every publish has a result, and returns the last one.
func (c *answerClient) settle() string {
	c.runUntil(nodetest.Patience, func() bool { return len(c.unanswered) == 0 })
	if len(c.unanswered) > 0 {
		c.app.Fatalf("G17: %d publishes have no result", len(c.unanswered))
	}
	return c.results[len(c.results)-1]
}

func (c *answerClient) create(text string) (serial string) {
	c.publish(`{"data":%q}`, text)
	serial = c.settle()
	c.sent[serial] = text
	return serial
}

// extend appends a token. more has further fields, each after a comma.
func (c *answerClient) extend(serial, token, more string) {
	c.sent[serial] += token
	c.publish(`{"action":5,"serial":%q,"data":%q%s}`, serial, token, more)
}

// stream sends an answer at 150 tokens per second. 3,000 tokens have 17 KB.
func (c *answerClient) stream(tokens int, more string) {
	serial := c.create("")
	for i := range tokens {
		c.extend(serial, fmt.Sprint("w", i, " "), more)
		c.run(time.Second / 150)
	}
	c.settle()
}

// listen runs a subscriber in the background until stop is called. It calls between regularly.
func (c *answerClient) listen(between func()) (stop func()) {
	quit := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-quit:
				return
			default:
				c.run(time.Second)
				between()
			}
		}
	})
	return func() {
		close(quit)
		running.Wait()
	}
}

// createForAnswers creates an app. more has further settings of its namespace, each after a comma.
func createForAnswers(a *nodetest.App, more string) {
	a.Create().Change("POST", "/namespaces", `{"id":"ai","mutable_messages":true`+more+`}`)
}

func addAnswerRule(a *nodetest.App, source string, serve func(body []byte) string) {
	path := "/" + a.ID + "/" + source
	a.Backend.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			io.WriteString(w, serve(body))
		}
	})
	format := map[string]string{"message": `"format":"innkeeper",`}[source]
	a.Change("POST", "/rules", fmt.Sprintf(`{"source":"channel.%s","target":{%s"url":"http://%s%s"}}`, source, format, nodetest.BackendAddr, path))
	time.Sleep(nodetest.Spread)
}

// withAnswerWebhook adds a message rule, and returns what its target has.
func withAnswerWebhook(a *nodetest.App) *answerTexts {
	texts := new(answerTexts)
	addAnswerRule(a, "message", func(body []byte) string {
		var batch struct {
			Events []struct{ Message answerPiece }
		}
		json.Unmarshal(body, &batch)
		texts.add(len(body))
		for _, e := range batch.Events {
			texts.add(0, e.Message)
		}
		return ""
	})
	return texts
}

// withAnswerHook adds a hook that replaces the data of each message, or rejects it if it has the word "rude".
func withAnswerHook(a *nodetest.App, takes time.Duration, replace func(string) string) {
	addAnswerRule(a, "before_publish", func(body []byte) string {
		var publish struct{ Messages []answerPiece }
		json.Unmarshal(body, &publish)
		time.Sleep(takes)
		if publish.Messages[0].Data == "" {
			return `{"action":"accept"}`
		}
		if strings.Contains(publish.Messages[0].Data, "rude") {
			return `{"action":"reject"}`
		}
		return fmt.Sprintf(`{"action":"accept","messages":[{"data":%q}]}`, replace(publish.Messages[0].Data))
	})
}

// expectAnswersInHistory checks history and rewind.
func expectAnswersInHistory(a *nodetest.App, want map[string]string) {
	a.T.Helper()
	for _, direction := range []string{"forwards", "backwards"} {
		body, err := a.Call("GET", a.URL("/channels/"+answersChannel+"/messages?direction="+direction+"&key="+url.QueryEscape(a.Key)), "")
		a.Must(err)
		var page []answerPiece
		a.Must(json.Unmarshal([]byte(body), &page))
		history := new(answerTexts)
		history.add(0, page...)
		history.await(a, "the history", want)
	}
	rewound := newAnswerClient(a, "", `{"rewind":"100"}`)
	rewound.run(time.Second)
	rewound.await(a, "a subscriber that rewinds", want)
}
