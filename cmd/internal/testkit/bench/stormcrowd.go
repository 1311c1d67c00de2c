package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"time"
)

// stormCrowd holds the idle clients of one node, each with a channel of its own. It runs as a separate process, so that it has its own
// limit on open files and does not delay the latency probes. It prints its status for each line of input, and exits at the end of it.
type stormCrowd struct {
	Clients   int      `arg:""`
	Home      string   `arg:""`
	Fallbacks []string `arg:""`

	mu     sync.Mutex
	status crowdStatus
}

type crowdStatus struct {
	Attached   int       // clients that are subscribed now
	Reattached int       // clients that have subscribed again after an interruption
	ResumedTLS int       // those of them that resumed their TLS session
	Half, Last time.Time // when half of all clients had reattached, and when the last one did
}

// Run implements the command.
func (s *stormCrowd) Run() error {
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	clients.Go(func() { s.connect(ctx, &clients) })
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if err := json.NewEncoder(os.Stdout).Encode(s.snapshot()); err != nil {
			return err
		}
	}
	return nil
}

func (s *stormCrowd) snapshot() crowdStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// connect starts the clients, a few at a time. Their reconnections are not paced.
func (s *stormCrowd) connect(ctx context.Context, clients *sync.WaitGroup) {
	connecting := make(chan struct{}, 32)
	for i := range s.Clients {
		select {
		case connecting <- struct{}{}:
		case <-ctx.Done():
			return
		}
		c := &stormClient{home: s.Home, fallback: s.Fallbacks[i%len(s.Fallbacks)], channel: fmt.Sprintf("bench:idle-%d-%d", os.Getpid(), i)}
		attaches := 0
		c.onReady = func(resumedTLS bool) {
			if attaches++; attaches == 1 {
				<-connecting
			}
			s.attached(attaches, resumedTLS)
		}
		c.onInterrupted = func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.status.Attached--
		}
		clients.Go(func() { c.run(ctx) })
	}
}

// attached records a client's nth subscription.
func (s *stormCrowd) attached(nth int, resumedTLS bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := &s.status
	if status.Attached++; nth > 1 {
		status.Last = time.Now()
	}
	if nth != 2 {
		return
	}
	if status.Reattached++; status.Reattached == (s.Clients+1)/2 {
		status.Half = status.Last
	}
	if resumedTLS {
		status.ResumedTLS++
	}
}

// crowdProcess is a running stormCrowd.
type crowdProcess struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *json.Decoder
}

func startCrowdProcess(ctx context.Context, clients int, home string, fallbacks []string) (*crowdProcess, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &crowdProcess{cmd: exec.CommandContext(ctx, self, append([]string{"storm-crowd", strconv.Itoa(clients), home}, fallbacks...)...)}
	p.cmd.Stderr = os.Stderr
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.out = json.NewDecoder(out)
	return p, p.cmd.Start()
}

func (p *crowdProcess) status() (s crowdStatus, err error) {
	if _, err = io.WriteString(p.in, "\n"); err == nil {
		err = p.out.Decode(&s)
	}
	return s, err
}

func (p *crowdProcess) stop() {
	p.cmd.Process.Kill()
	p.cmd.Wait()
}
