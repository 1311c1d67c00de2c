package wholenode

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

var (
	appendSeeds     = flag.Int("append-seeds", 6, "number of seeds for TestAppendsUnderFaults")
	firstAppendSeed = flag.Int("first-append-seed", 1, "the first of them")
)

// TestAppendsUnderFaults checks G17. Even seeds store their messages, and every third has a hook that changes the length of the data.
func TestAppendsUnderFaults(t *testing.T) {
	t.Parallel()
	options := nodetest.Options{Nodes: 3, Configure: func(cfg *config.Config) { cfg.Channels.Retention = 10 * time.Minute }}
	for seed := *firstAppendSeed; seed < *firstAppendSeed+*appendSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			nodetest.Run(t, options, func(c *nodetest.Cluster) {
				s := appendSimulation{App: c.App(), random: rand.New(rand.NewPCG(uint64(seed), 0)), stored: seed%2 == 0, hooked: seed%3 == 0}
				s.run()
			})
		})
	}
}

type appendSimulation struct {
	*nodetest.App
	random         *rand.Rand
	stored, hooked bool

	publisher *answerClient
	answers   []string
	split     [3]bool // the answer ends with the first half of an emoji
}

func (s *appendSimulation) run() {
	createForAnswers(s.App, map[bool]string{true: `,"persist_messages":100`}[s.stored])
	receivers, replace := map[string]*answerTexts{"the rule": withAnswerWebhook(s.App)}, strings.Clone
	if s.hooked {
		replace = strings.NewReplacer("w", "word").Replace
		withAnswerHook(s.App, 5*time.Millisecond, replace)
	}
	s.Network.DefaultDelay(time.Duration(1+s.random.IntN(10))*time.Millisecond, 3*time.Millisecond)
	live, resuming := newAnswerClient(s.App, "", "{}"), newAnswerClient(s.App, "", "{}")
	defer live.listen(func() {})()
	defer resuming.listen(resuming.connect)()
	receivers["a live subscriber"], receivers["a subscriber that resumes"] = &live.answerTexts, &resuming.answerTexts
	p := newAnswerClient(s.App, []string{"", "appendRollupWindow=20", "appendRollupWindow=200"}[s.random.IntN(3)], "")
	s.publisher = p
	for range s.split {
		s.answers = append(s.answers, p.create(""))
	}
	for _, victim := range s.random.Perm(len(s.Nodes)) { // one of them owns the channel
		s.stream()
		s.Nodes[victim].Kill()
		s.stream()
		p.settle()
		s.Start()
		p.run(10 * time.Second) // the replicas catch up
		late := newAnswerClient(s.App, "", "{}")
		defer late.listen(func() {})()
		receivers[fmt.Sprint("late subscriber ", victim)] = &late.answerTexts
	}
	s.stream()
	for i, serial := range s.answers {
		s.sendToken(i, false)
		p.sent[serial] = replace(p.sent[serial])
	}
	p.settle()
	for i, result := range p.results {
		if strings.HasPrefix(result, "error") {
			s.Fatalf("G17: publish %d ended with %s", i, result)
		}
	}
	for who, texts := range receivers {
		texts.await(s.App, who, p.sent)
	}
	expectAnswersInHistory(s.App, p.sent)
	if n, _ := live.await(s.App, "a live subscriber", p.sent); n >= len(p.results) || p.repeated == 0 {
		s.Fatalf("%d publishes became %d messages, and %d were repeated; the test proves nothing", len(p.results), n, p.repeated)
	}
	if s.stored {
		for _, n := range s.Nodes {
			n.Kill()
		}
		s.Start()
		time.Sleep(30 * time.Second) // the nodes merge their disks
		expectAnswersInHistory(s.App, p.sent)
	}
}

// stream interleaves the tokens of all answers with updates and reconnects.
func (s *appendSimulation) stream() {
	p := s.publisher
	for range 100 + s.random.IntN(100) {
		s.sendToken(s.random.IntN(len(s.answers)), !s.hooked && s.random.IntN(8) == 0)
		switch pause := time.Duration(s.random.IntN(8)) * time.Millisecond; s.random.IntN(60) {
		case 0:
			p.connect()
		case 1: // results arrive, but are never read
			time.Sleep(30 * pause)
			p.connect()
		case 2:
			p.publish(`{"action":1,"serial":%q,"name":"renamed"}`, s.unsplit())
		default:
			p.run(pause)
		}
	}
}

// unsplit returns an answer that does not end within a character.
func (s *appendSimulation) unsplit() string {
	s.sendToken(0, false)
	return s.answers[0]
}

func (s *appendSimulation) sendToken(answer int, split bool) {
	p, serial := s.publisher, s.answers[answer]
	text := fmt.Sprint("w", len(p.results)+len(p.unanswered), " ")
	escaped := text
	if s.split[answer] {
		text, escaped = "😀"+text, `\ude00`+escaped
	}
	if split {
		escaped += `\ud83d`
	}
	s.split[answer] = split
	p.sent[serial] += text
	p.publish(`{"action":5,"serial":%q,"data":"%s"}`, serial, escaped)
}
