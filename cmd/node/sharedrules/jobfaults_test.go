package sharedrules

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/packaging/libraries/go/backend"
)

var (
	jobSeeds     = flag.Int("job-seeds", 4, "number of seeds for TestJobsUnderFaults")
	firstJobSeed = flag.Int("first-job-seed", 1, "the first of them")
)

// jobSimulation injects faults before, during and after the writes of real workers. Even seeds store their messages.
type jobSimulation struct {
	*chatApp
	persisted bool
	calm      atomic.Bool
	tasks     sync.WaitGroup
	// victims passes the gateway of a write to the test's goroutine, if that is not busy with the previous fault.
	victims chan string

	mu     sync.Mutex
	random *rand.Rand
	faults map[string]int
}

func (s *jobSimulation) roll(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.IntN(n)
}

func (s *jobSimulation) count(fault string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults[fault]++
}

// faultyWorker is the network of one worker process.
type faultyWorker struct {
	*jobSimulation
	alive context.Context
	kill  context.CancelFunc
}

var errInjected = errors.New("injected fault")

func (w *faultyWorker) RoundTrip(r *http.Request) (*http.Response, error) {
	if w.alive.Err() != nil {
		return nil, errInjected
	}
	if r.URL.Path != "/jobs/write" || w.calm.Load() {
		return w.HTTP.Transport.RoundTrip(r)
	}
	body, _ := io.ReadAll(r.Body)
	deliver := func() {
		_, _ = w.Call(r.Method, r.URL.String(), string(body), "Authorization", r.Header.Get("Authorization"))
	}
	deliverLate := func() {
		time.Sleep(time.Duration(w.roll(15_000)) * time.Millisecond)
		deliver()
	}
	switch dice := w.roll(80); {
	case dice < 3:
		w.count("worker killed")
		w.kill()
		w.tasks.Go([]func(){func() {}, deliver, deliverLate}[dice])
	case dice < 11:
		w.count("response lost")
		deliver()
	case dice < 16:
		w.count("request delayed")
		w.tasks.Go(deliverLate)
	default:
		if dice < 36 {
			select {
			case w.victims <- r.URL.Hostname():
			default:
			}
		}
		r = r.Clone(r.Context())
		r.Body = io.NopCloser(bytes.NewReader(body))
		return w.HTTP.Transport.RoundTrip(r)
	}
	return nil, errInjected
}

// Crashes can use up the attempts of any question, so only this channel has few.
const poisonedChannel = "private:poisoned"

var simulatedChats = []string{"private:a", "private:b", "private:c", poisonedChannel}

// keepWorking replaces a worker when it was killed, and sometimes deploys a new one.
func (s *jobSimulation) keepWorking(ctx context.Context) {
	for ctx.Err() == nil {
		w := &faultyWorker{jobSimulation: s}
		w.alive, w.kill = context.WithCancel(ctx)
		stop := s.work(backend.WorkConfig{HTTPClient: &http.Client{Transport: w}, FinishTimeout: time.Second}, func(ctx context.Context, job *backend.Job) error {
			if job.Channel == poisonedChannel {
				return answerQuestions(2)(ctx, job)
			}
			return answerQuestions(1000)(ctx, job)
		})
		select {
		case <-w.alive.Done():
		case <-time.After(time.Duration(10+s.roll(40)) * time.Second):
			s.count("deployment")
		}
		s.tasks.Go(stop)
	}
}

// failNode fails the gateway of a write that is under way, or any core node, which can be its owner or a replica.
func (s *jobSimulation) failNode(gateway string) {
	time.Sleep(time.Duration(s.roll(12_000)) * time.Microsecond)
	n, dice := s.Nodes[s.roll(3)], s.roll(6)
	for _, other := range s.Nodes {
		if dice%2 == 0 && nodetest.NodeIP(other.Index) == gateway {
			n = other
		}
	}
	switch {
	case dice >= 4 && s.persisted:
		s.count("cluster restarted")
		for _, n := range s.Nodes {
			n.CutPower()
		}
		for _, n := range s.Nodes {
			_ = n.Wait()
		}
	case dice < 2:
		s.count("node hung")
		s.Network.Pause(nodetest.NodeIP(n.Index))
	default:
		s.count("node killed")
		n.Kill()
	}
	time.Sleep(time.Duration(1+s.roll(10)) * time.Second)
	s.Network.HealAll()
	s.Start()
	time.Sleep(10 * time.Second) // G7 needs the replicas to catch up
}

func (s *jobSimulation) askQuestions(channel string) {
	for i := 0; !s.calm.Load(); i++ {
		text := fmt.Sprint(i, []string{"", " streamed", " in three"}[s.roll(3)])
		if channel == poisonedChannel && i%4 == 1 {
			text += " poison"
		}
		s.send(channel, "question", text)
		time.Sleep(time.Duration(s.roll(8000)) * time.Millisecond)
	}
}

// check judges G15 on one channel. Centrifugo's stream also shows a draft that was closed twice.
func (s *jobSimulation) check(channel string) error {
	var questions, replies []chatMessage
	for _, m := range s.history(channel) {
		if m.Name == "question" {
			questions = append(questions, m)
		} else if m.Extras.Headers.Status != "interrupted" || channel != poisonedChannel {
			replies = append(replies, m)
		}
	}
	if len(replies) != len(questions) || len(questions) == 0 {
		return fmt.Errorf("%d questions have %d replies: %v", len(questions), len(replies), replies)
	}
	stream, err := s.CentrifugoAPI("history", `{"channel":"`+channel+`","limit":-1}`)
	for i, q := range questions {
		reply := replies[i].Extras.Headers
		answered := reply.Status == "complete" && replies[i].Data == q.Data || reply.Status == "failed" && channel == poisonedChannel
		if reply.Question != q.Serial || !answered {
			return fmt.Errorf("the question %v has the reply %v", q, replies[i])
		}
		if n := strings.Count(stream, `"question":"`+q.Serial); reply.Status == "complete" && n != 1 {
			return errors.Join(err, fmt.Errorf("the stream has %d replies to %v: %s", n, q, stream))
		}
	}
	return nil
}

func (s *jobSimulation) run() {
	ctx, cancel := context.WithCancel(context.Background())
	defer s.tasks.Wait()
	defer cancel()
	defer s.calm.Store(true)
	s.rest("PUT", "/worker-groups/agents", `{"prefix":"private:"}`)
	s.MustOpen("ably/websocket", nodetest.Ann, simulatedChats...).Close() // the vacate delay outlasts the run
	s.Network.DefaultDelay(time.Millisecond, time.Millisecond)
	for range 2 {
		s.tasks.Go(func() { s.keepWorking(ctx) })
	}
	var users sync.WaitGroup
	for _, channel := range simulatedChats {
		users.Go(func() { s.askQuestions(channel) })
	}
	for end := time.After(time.Minute); !s.calm.Load(); {
		select {
		case gateway := <-s.victims:
			s.failNode(gateway)
		case <-end:
			s.calm.Store(true)
		}
	}
	users.Wait()
	time.Sleep(15 * time.Second) // for the delayed requests
	deadline := time.Now().Add(2 * time.Minute)
	for _, channel := range simulatedChats {
		for err := s.check(channel); err != nil; err = s.check(channel) {
			if time.Now().After(deadline) {
				s.Fatalf("G15: %s: %v", channel, err)
			}
			time.Sleep(5 * time.Second)
		}
	}
}

func TestJobsUnderFaults(t *testing.T) {
	t.Parallel()
	for seed := *firstJobSeed; seed < *firstJobSeed+*jobSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := &jobSimulation{persisted: seed%2 == 0, random: rand.New(rand.NewPCG(uint64(seed), 0)), faults: map[string]int{}}
			nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: seed / 2 % 2, Configure: func(cfg *config.Config) {
				cfg.StateEvents.VacatedDelay = 10 * time.Minute
				if !s.persisted {
					cfg.Channels.Retention = 10 * time.Minute // the checker reads the history
				}
			}}, func(c *nodetest.Cluster) {
				s.chatApp, s.victims = newChatApp(c.App(), map[bool]string{true: `,"persist":"1h"`}[s.persisted]), make(chan string)
				s.run()
				c.T.Logf("%d questions; %v", s.asked.Load(), s.faults)
			})
		})
	}
}
