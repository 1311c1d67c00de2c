package proposal

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"innkeeper/channel/event"
)

var update = flag.Bool("update", false, "rewrite the output in the scripts")

// TestScripts plays each file in testdata/scripts. A line is a comment, a command or, if it is indented, what the preceding command causes.
// -update rewrites those lines.
//
// There are three nodes, a, b and c. At first, b leads, and a owns the only partition under epoch 1. These commands are inputs of a Proposer:
//
//	NODE proposes KIND CHANNEL...    under the epoch that the node knows; CHANNEL*N is N channels, and CHANNEL*N*SIZE pads their names
//	NODE expedites | NODE closes
//	NODE follows LEADER|unknown       the node learns of a change of the leader
//	NODE applies                     the node catches up with the log
//
// These are what the network and Raft do:
//
//	deliver ATTEMPT       a copy of it reaches the leader
//	answer ATTEMPT        the leader's answer reaches the owner
//	fail ATTEMPT          its connection fails
//	commit ENTRY | lose ENTRY
//	assign PART NODE      the log begins a new epoch
//	kill NODE
//	wait DURATION
//	reset PARTITIONS      begin again with new nodes and an empty log
//	forget                the log loses all records
func TestScripts(t *testing.T) {
	files, _ := filepath.Glob("testdata/scripts/*.txt")
	if len(files) == 0 {
		t.Fatal("no scripts")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := play(t, string(want))
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != string(want) {
				t.Errorf("the output differs from the script:\n%s", got)
			}
		})
	}
}

type script struct {
	*world
	output strings.Builder
}

func play(t *testing.T, text string) string {
	s := &script{}
	s.reset(t, 1)
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, " ") {
			continue
		}
		s.output.WriteString(line)
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		if n := s.nodes[words[0]]; n != nil {
			s.input(n, words[1], words[2:])
		} else {
			s.environment(words[0], words[1:])
		}
		s.run(0)
	}
	return s.output.String()
}

func (s *script) reset(t *testing.T, partitions int) {
	s.world = newWorld(t, partitions)
	s.print = func(format string, args ...any) {
		fmt.Fprintf(&s.output, "  %v: %s\n", s.now.Sub(testStart), fmt.Sprintf(format, args...))
	}
}

func (s *script) input(n *node, verb string, args []string) {
	switch verb {
	case "proposes":
		kind := map[string]event.Kind{"occupied": event.Occupied, "vacated": event.Vacated, "opened": event.Opened}[args[0]]
		for _, channel := range s.expand(args[1:]) {
			s.propose(n, n.slots[s.partitionOf(channel)].Epoch, kind, channel)
		}
	case "expedites":
		n.proposer.Expedite()
	case "closes":
		n.proposer.Close()
	case "follows":
		s.learnLeader(n, strings.TrimPrefix(args[0], "unknown"))
	case "applies":
		s.catchUp(n)
	default:
		s.t.Fatalf("unknown input %q", verb)
	}
}

func (s *script) expand(patterns []string) (channels []string) {
	for _, pattern := range patterns {
		parts := append(strings.Split(pattern, "*"), "0")
		if len(parts) == 2 {
			channels = append(channels, pattern)
			continue
		}
		for i := range s.number(parts[1]) {
			channels = append(channels, fmt.Sprintf("%-*s", s.number(parts[2]), fmt.Sprint(parts[0], i)))
		}
	}
	return channels
}

func (s *script) environment(command string, args []string) {
	attempt := func() *sentAttempt { return s.attempts[s.number(args[0])-1] }
	entry := func() *sentEntry { return s.entries[s.number(args[0])-1] }
	switch command {
	case "deliver":
		s.deliver(attempt())
	case "answer":
		if !s.answer(attempt()) {
			s.print("there is no answer")
		}
	case "fail":
		attempt().from.proposer.Answer(s.now, attempt().Attempt, Answer{Err: errInjected})
	case "commit":
		s.finish(entry(), s.commit(entry()))
	case "lose":
		s.finish(entry(), Answer{Err: errInjected})
	case "assign":
		s.beginEpoch(uint32(s.number(args[0])), args[1])
	case "kill":
		s.nodes[args[0]].dead = true
	case "wait":
		d, err := time.ParseDuration(args[0])
		if err != nil {
			s.t.Fatal(err)
		}
		s.run(d)
	case "reset":
		s.reset(s.t, s.number(args[0]))
	case "forget":
		s.state = newWorld(s.t, len(s.slots())).state
	default:
		s.t.Fatalf("unknown command %q", command)
	}
}

func (s *script) number(word string) int {
	n, err := strconv.Atoi(word)
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}
