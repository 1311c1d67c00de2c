package channel

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/channel/frame"
)

// conflatedChannel has one subscriber, and records what it receives and what is counted.
type conflatedChannel struct {
	*interpreter
	delivered []string
	counted   int
	answers   []frame.Refusal
}

func newConflatedChannel() *conflatedChannel {
	c := &conflatedChannel{interpreter: newInterpreter(false)}
	c.profile.Conflation = Conflation{100 * time.Millisecond, "#{message.name}"}
	for _, command := range []string{"settings retention=2m", "register subscribers=1", "commit all"} {
		c.run(command)
	}
	return c
}

func (c *conflatedChannel) apply(in Input) {
	for _, e := range c.state.EndBatch(c.state.Step(c.now, in, nil)) {
		c.counted += int(e.Usage.Messages)
		switch m := e.Message.(type) {
		case *frame.Delivery:
			for _, message := range m.Messages {
				c.delivered = append(c.delivered, message.ID)
			}
		case *frame.Published:
			c.answers = append(c.answers, m.Refusal)
		}
	}
}

// send publishes one message for each letter of names.
func (c *conflatedChannel) send(p frame.Publish, names string) {
	for name := range strings.SplitSeq(names, "") {
		p.Messages = append(p.Messages, frame.Message{Name: name})
	}
	p.Counter = frame.RESTCounter
	c.apply(Input{Kind: InPublish, From: 1, Publish: &p})
}

func (c *conflatedChannel) expectAfterInterval(t *testing.T, ids ...string) {
	t.Helper()
	c.now.Since += 100 * time.Millisecond
	c.apply(Input{Kind: InTick})
	if !slices.Equal(c.delivered, ids) {
		t.Fatalf("delivered %q, want %q", c.delivered, ids)
	}
}

func TestConflationKeepsIDsAndCountsAllMessages(t *testing.T) {
	c := newConflatedChannel()
	c.send(frame.Publish{ID: "1"}, "abc")
	c.send(frame.Publish{ID: "2"}, "aa")
	c.send(frame.Publish{ID: "3", Ephemeral: true}, "b")
	if wake := c.state.Wake() - c.now.Since; wake != 100*time.Millisecond || len(c.answers) > 0 {
		t.Fatalf("the channel wakes in %v, and has answered %d publishes", wake, len(c.answers))
	}
	c.expectAfterInterval(t, "1:1", "1:2", "2:1", "3:0")
	if c.counted != 6 {
		t.Fatalf("counted %d messages, want 6", c.counted)
	}
	c.now.Since += 10 * time.Millisecond
	c.send(frame.Publish{ID: "4"}, "a")
	if wake := c.state.Wake() - c.now.Since; wake != 90*time.Millisecond {
		t.Fatalf("the next interval ends in %v, want 90ms", wake)
	}
}

func TestRefusedPublishSupersedesNothing(t *testing.T) {
	c := newConflatedChannel()
	c.run("settings rate=2")
	c.send(frame.Publish{ID: "1"}, "a")
	c.send(frame.Publish{ID: "2", Fence: 1}, "a")
	c.send(frame.Publish{ID: "3"}, "a")
	c.run("fence token=2")
	c.expectAfterInterval(t, "1:0")
	if want := []frame.Refusal{frame.TooFast, frame.Fenced, frame.Accepted}; !slices.Equal(c.answers, want) {
		t.Fatalf("got the answers %v, want %v", c.answers, want)
	}
}

func TestHeldPublishesWaitForTheLease(t *testing.T) {
	c := newConflatedChannel()
	c.send(frame.Publish{ID: "1"}, "a")
	c.now.Leased = false
	c.expectAfterInterval(t)
	if c.state.Wake() <= c.now.Since {
		t.Fatal("the channel does not wait for the lease")
	}
	c.now.Leased = true
	c.expectAfterInterval(t, "1:0")
}

func TestHeldPublishesAreChargedAndBounded(t *testing.T) {
	c := newConflatedChannel()
	before, data := c.state.Footprint().Bytes(), make([]byte, 1<<20)
	for i := range maxHeldBytes >> 20 {
		if charged := c.state.Footprint().Bytes() - before; charged < int64(i<<20) || len(c.answers) > 0 {
			t.Fatalf("%d MiB are charged as %d bytes, with %d answers", i, charged, len(c.answers))
		}
		c.apply(Input{Kind: InPublish, From: 1, Publish: &frame.Publish{ID: fmt.Sprint(i), Messages: []frame.Message{{Data: data}}}})
	}
	if !slices.Equal(c.delivered, []string{"3:0"}) {
		t.Fatalf("delivered %q at the bound", c.delivered)
	}
}

func TestOnlyAFullBatchOfAJobEndsTheInterval(t *testing.T) {
	for name, row := range map[string]struct {
		publish        frame.Publish
		messages, size int
		ends           bool
	}{
		"many messages":     {frame.Publish{Fence: 1}, 500, 1, true},
		"large messages":    {frame.Publish{Fence: 1}, 2, 20 << 10, true},
		"room for more":     {frame.Publish{Fence: 1}, 50, 500, false},
		"without a job":     {frame.Publish{}, 500, 1, false},
		"over a connection": {frame.Publish{Fence: 1, ConnID: "c"}, 500, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			c, p := newConflatedChannel(), row.publish
			p.ID, p.Messages = "1", slices.Repeat([]frame.Message{{Data: make([]byte, row.size)}}, row.messages)
			c.send(p, "")
			if ended := len(c.answers) > 0; ended != row.ends {
				t.Fatalf("the publish was answered before the end of its interval: %v, want %v", ended, row.ends)
			}
			c.expectAfterInterval(t, fmt.Sprint("1:", row.messages-1))
		})
	}
}

func TestRetryDoesNotSupersedeALaterValue(t *testing.T) {
	c := newConflatedChannel()
	for _, id := range []string{"1", "2", "1"} {
		c.send(frame.Publish{ID: id}, "a")
	}
	c.expectAfterInterval(t, "2:0")
}

type nothingErased struct{}

func (nothingErased) Erased(_, _ string, _ frame.Origin) bool { return false }

func TestPublishesThatConflationDoesNotHold(t *testing.T) {
	imported := frame.Message{Name: "a", Extras: []byte(`{"imported":true}`)}
	for name, p := range map[string]frame.Publish{
		"immediate":              {Immediate: true},
		"imported":               {Messages: []frame.Message{imported}},
		"with a version":         {Version: 1},
		"a reply":                {Receipt: &frame.Receipt{Role: frame.RolePosition}},
		"a job's for a question": {Receipt: &frame.Receipt{Role: frame.RoleLabel, Origin: "question"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newConflatedChannel()
			c.now.Erasures = nothingErased{}
			c.send(frame.Publish{ID: "1"}, "aa")
			p.ID = "2"
			c.send(p, strings.Repeat("a", 2-len(p.Messages)))
			if len(c.delivered) != 3 || c.delivered[0] != "1:1" {
				t.Errorf("delivered %q before the end of the interval, want the last held message and both new ones", c.delivered)
			}
		})
	}
}
