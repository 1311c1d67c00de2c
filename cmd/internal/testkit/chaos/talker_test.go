package main

import (
	"strings"
	"testing"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// A talker complains of what must not be, and of nothing else.
func TestTalkerJudges(t *testing.T) {
	attached := func(flags wire.Flags) func(*talker) {
		return func(h *talker) {
			h.Attached(h.Channel("c"), &wire.ProtocolMessage{Flags: flags}, false)
		}
	}
	hear := func(numbers ...int) func(*talker) {
		pm := &wire.ProtocolMessage{}
		for _, n := range numbers {
			pm.Messages = append(pm.Messages, wire.Message{Data: []byte(saying(9, n))})
		}
		return func(h *talker) { h.Received(h.Channel("c"), pm) }
	}
	released := func(cause client.Cause) func(*talker) {
		return func(h *talker) { h.Released(h.Channel("c"), cause, "") }
	}
	for name, c := range map[string]struct {
		events []func(*talker)
		says   string // "" when all is well
	}{
		"in order":    {[]func(*talker){attached(0), hear(0), hear(1, 2), attached(wire.FlagResumed), hear(3)}, ""},
		"a gap":       {[]func(*talker){attached(0), hear(0), hear(2, 3)}, "did not hear number 1"},
		"the last":    {[]func(*talker){attached(0), hear(0, 1, 2)}, "did not hear number 3"},
		"twice":       {[]func(*talker){attached(0), hear(0, 1, 1, 2, 3)}, "heard number 1 of publisher 9 on channel 0 behind number 1"},
		"not resumed": {[]func(*talker){attached(0), hear(0, 1, 2, 3), attached(0)}, "without continuity"},
		"detached":    {[]func(*talker){attached(0), hear(0, 1, 2, 3), released(client.ByServer)}, "detached from"},
		"refused":     {[]func(*talker){hear(0, 1, 2, 3), released(client.ByRefusal)}, "detached from"},
		"sent away":   {[]func(*talker){attached(0), hear(0, 1, 2, 3), released(client.ByDismissal)}, ""},
		"refused publish": {[]func(*talker){hear(0, 1, 2, 3), func(h *talker) {
			h.Answered(&client.Publish{}, nil, &errcode.Error{Message: "no"})
		}}, "was refused"},
	} {
		t.Run(name, func(t *testing.T) {
			procs := []*proc{{Node: &process.Node{}}}
			listener := newTalker(1, procs, []string{"c"}, duty{hears: []int{0}, strict: true})
			speaker := newTalker(9, procs, []string{"c"}, duty{says: []int{0}})
			speaker.said[0].said = 4
			for n := range 4 {
				speaker.said[0].ack(n)
			}
			for _, event := range c.events {
				event(listener)
			}
			if said := strings.Join(talkers{listener, speaker}.broken(), "; "); (said == "") != (c.says == "") || !strings.Contains(said, c.says) {
				t.Errorf("it complains %q, want %q", said, c.says)
			}
		})
	}
}
