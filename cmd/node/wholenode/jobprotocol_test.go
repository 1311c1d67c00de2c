package wholenode

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/packaging/libraries/go/backend"
)

// plainJob makes the requests of one job without a library.
type plainJob struct {
	*chatApp
	token    string
	position map[string]any
	writes   int
}

// holdJob lets a worker of the library keep the assignment of chatChannel, whose token the test then uses.
func (c *chatApp) holdJob() (_ *plainJob, stop func()) {
	tokens := make(chan string, 8)
	stop = c.work(backend.WorkConfig{Lease: time.Minute}, func(ctx context.Context, job *backend.Job) error {
		tokens <- job.Token
		<-ctx.Done()
		return nil
	})
	c.visit()
	return &plainJob{chatApp: c, token: <-tokens}, stop
}

func (c *chatApp) post(path string, body any) (string, error) {
	text, _ := json.Marshal(body) // maps of strings and numbers always encode
	return c.Call("POST", c.URL(path), string(text), "Authorization", "Bearer "+c.workerKey)
}

// receive publishes a question, and makes it that of the position.
func (j *plainJob) receive(text string) (serial string) {
	j.ask(text)
	serial = j.newest().Serial
	j.position = map[string]any{"question": serial, "origin": fmt.Sprint(time.Now().UnixMilli(), ":"), "attempts": 1}
	return serial
}

// write returns the line of its result.
func (j *plainJob) write(op, name string, data ...string) string {
	j.writes++
	w := map[string]any{"op": op, "id": fmt.Sprint("w", j.writes), "token": j.token, "position": j.position, "name": name}
	if len(data) > 0 {
		w["data"] = data[0]
	}
	line, err := j.post("/jobs/write", map[string]any{"writes": []any{w}})
	j.Must(err)
	line = strings.TrimLeft(strings.ReplaceAll(line, "{}\n", ""), "\n")
	var result struct {
		Position map[string]any
		Error    any
	}
	j.Must(json.Unmarshal([]byte(line), &result))
	if result.Error == nil && op != "publish" {
		j.position = result.Position
	}
	return line
}

func (j *plainJob) expectTurns(before string, limit int, want string) {
	j.T.Helper()
	text, err := j.post("/jobs/turns", map[string]any{"token": j.token, "before": before, "cancel": "cancel", "limit": limit})
	j.Must(err)
	var response struct {
		Turns []struct {
			Question, Reply struct{ Data string }
			Status          string
		}
		More, Expired bool
	}
	j.Must(json.Unmarshal([]byte(text), &response))
	got := fmt.Sprintf("more %v, expired %v", response.More, response.Expired)
	for _, turn := range response.Turns {
		got += fmt.Sprintf("; %s %s %s", turn.Question.Data, turn.Status, turn.Reply.Data)
	}
	if strings.TrimSpace(got) != want {
		j.Fatalf("the turns are %q, want %q", got, want)
	}
}

func (j *plainJob) newest() chatMessage {
	messages := j.history(chatChannel)
	return messages[len(messages)-1]
}

// expectLatest checks the newest message.
func (j *plainJob) expectLatest(data, status, question string, replaces any) {
	j.T.Helper()
	m := j.newest()
	if h := m.Extras.Headers; m.Data != data || h.Status != status || h.Question != question || h.Replaces != replaces {
		j.Fatalf("the newest message is %+v, want %q, which is %s, answers %s and replaces %q", m, data, status, question, replaces)
	}
}

// continuesAfter checks that a draft is replaced after lose has removed it.
func (j *plainJob) continuesAfter(lose func()) {
	question := j.receive("why")
	j.write("begin", "answer", "a ")
	lost := j.newest().Serial
	lose()
	j.Expect(j.write("append", "answer", "b "), `"lost":true`)
	j.write("begin", "answer", "a b ")
	j.write("append", "answer", "c")
	j.expectLatest("a b c", "streaming", question, lost)
	j.write("reply", "answer", "a b c.")
	j.expectLatest("a b c.", "complete", question, lost)
	j.expectReplies("complete: a b c.")
}

func pauseBeyondRetention() { time.Sleep(150 * time.Second) }

func (j *plainJob) converse() (current string) {
	j.receive("one")
	j.write("begin", "answer", "first try")
	j.write("interrupt", "answer")
	j.write("publish", "tool", "lookup")
	j.write("begin", "answer", "1")
	j.write("reply", "answer", "1!")
	j.receive("two")
	j.write("begin", "answer", "half")
	j.send(chatChannel, "cancel", "")
	j.write("cancel", "answer")
	j.receive("three")
	j.write("fail", "question.failed", "{}")
	j.receive("four")
	j.receive("five")
	fifth := j.position
	current = j.receive("current")
	j.ask("later")
	j.position = fifth
	j.write("reply", "answer", "5")
	return current
}

const wholeConversation = "; one complete 1!; two cancelled half; three failed ; four unanswered ; five complete 5"

var jobProtocolCases = map[string]struct {
	namespace string
	test      func(*plainJob)
}{
	"turns have only final replies, and tell when older ones have expired": {"", func(j *plainJob) {
		j.Change("DELETE", "/dialects/centrifugo", "") // its stream would keep the messages
		time.Sleep(3 * time.Minute)
		current := j.converse()
		j.expectTurns(current, 0, "more false, expired false"+wholeConversation)
		j.expectTurns(current, 5, "more false, expired false"+wholeConversation)
		j.expectTurns(current, 1, "more true, expired false; five complete 5")
		pauseBeyondRetention()
		j.expectTurns(j.receive("anything left?"), 0, "more false, expired true")
	}},
	"turns that only Centrifugo's stream retains have their streamed replies": {"", func(j *plainJob) {
		current := j.converse()
		pauseBeyondRetention()
		j.expectTurns(current, 0, "more false, expired true"+wholeConversation)
	}},
	"turns are read from disk, over several pages": {`,"persist":"1h"`, func(j *plainJob) {
		current := j.converse()
		for range 60 {
			j.write("publish", "typing")
		}
		pauseBeyondRetention()
		j.expectTurns(current, 0, "more false, expired false"+wholeConversation)
	}},
	"only messages count toward persist_messages": {`,"persist_messages":4`, func(j *plainJob) {
		for _, text := range []string{"a", "b"} {
			j.receive(text)
			j.write("begin", "answer", "…")
			j.write("reply", "answer", text+"!")
		}
		for range 30 {
			j.write("open", "")
			user := j.MustOpen("ably/websocket", nodetest.Ann, chatChannel)
			j.Must(user.Ask(`"clientId":"ann"`, `"error"`, `{"action":14,"channel":%q,"msgSerial":0,"presence":[{"action":2}]}`, chatChannel))
			user.Goodbye()
		}
		pauseBeyondRetention()
		j.expectReplies("complete: a!", "complete: b!")
		current := j.receive("c")
		pauseBeyondRetention()
		j.expectTurns(current, 0, "more false, expired true; b complete b!")
	}},
	"streaming continues after a long pause": {"", func(j *plainJob) { j.continuesAfter(pauseBeyondRetention) }},
	"a lost draft can be cancelled or interrupted": {"", func(j *plainJob) {
		for op, status := range map[string]string{"cancel": "cancelled", "interrupt": "interrupted"} {
			question := j.receive("why")
			j.write("begin", "answer", "a ")
			lost := j.newest().Serial
			pauseBeyondRetention()
			j.write(op, "answer")
			j.expectLatest("", status, question, lost)
		}
	}},
	"a publish names its question, and stays between the appends": {"", func(j *plainJob) {
		user := j.MustOpen("ably/websocket", nodetest.Ann, chatChannel)
		question := j.receive("why")
		j.write("begin", "answer", "first ")
		j.write("append", "answer", "second ")
		j.write("publish", "tool", "lookup")
		j.write("append", "answer", "third")
		j.expectLatest("lookup", "", question, "")
		text, _ := user.Collect(time.Second)
		order := []int{0, strings.Index(text, "second"), strings.Index(text, "lookup"), strings.Index(text, "third")}
		if !slices.IsSorted(order) {
			j.Fatalf("the user has received %s", text)
		}
	}},
	"every reply that is too large names the limit": {"", func(j *plainJob) {
		const want = "messageSize (65536 bytes)"
		half := strings.Repeat("x", 40_000)
		j.receive("why")
		j.Expect(j.write("reply", "answer", half+half), "40009", want)
		j.write("begin", "answer", half)
		j.Expect(j.write("append", "answer", half), "40009", want)
		_, err := j.post("/jobs/write", map[string]any{"writes": []any{map[string]any{"data": strings.Repeat(half, 30)}}})
		j.Refused(err, "413", "40009", want)
	}},
	"a request for turns is validated": {"", func(j *plainJob) {
		current := j.receive("why")
		for want, body := range map[string]map[string]any{
			"serial of a message": {"token": j.token},
			"from 1 to 1000":      {"token": j.token, "before": current, "limit": 1001},
			"401":                 {"token": "x", "before": current},
		} {
			_, err := j.post("/jobs/turns", body)
			j.Refused(err, want)
		}
		j.workerKey = j.Key
		_, err := j.post("/jobs/turns", map[string]any{"token": j.token, "before": current})
		j.Refused(err, "not that of an assignment")
	}},
}

func TestJobProtocol(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		for name, c := range jobProtocolCases {
			cluster.Go(name, func(a *nodetest.App) {
				j, stop := newChatApp(a, c.namespace).holdJob()
				defer stop()
				c.test(j)
			})
		}
	})
}

func TestStreamingContinuesAfterARestartWithoutPersist(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		j, stop := newChatApp(cluster.App(), `,"vacated_delay":"10m"`).holdJob()
		defer stop()
		j.continuesAfter(func() {
			cluster.Nodes[0].Kill()
			cluster.Start()
		})
	})
}
