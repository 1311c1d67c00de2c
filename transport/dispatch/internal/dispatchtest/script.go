package dispatchtest

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

// Engine adapts a delivery engine to RunScripts.
type Engine interface {
	// SetRule adds or replaces the only rule.
	SetRule(dispatch.Rule)
	// Emit causes one event on a channel.
	Emit(channel string)
	// TakeOver replaces the node that delivers the rule.
	TakeOver()
	Retry()
	Status() dispatch.RuleStatus
	// Cursor describes the stored progress of the rule.
	Cursor() string
	// Events returns CHANNEL:NUMBER for each event in the body of a request.
	Events(body []byte) []string
	Close()
}

// Env is what an Engine must use, so that a script can observe it.
type Env struct {
	Client *http.Client
	Logger *slog.Logger
	Report func(app, rule string, failure error)
	Rand   func() float64
}

// RunScripts plays each file in testdata/scripts in fake time. A line is a comment, a command, or, if it is indented, what the preceding
// command causes: requests with their batch IDs and responses, log lines, and reports on the metachannel. -update rewrites those lines.
//
//	rule [source=S] [path=P] [timeout=D] [lanes=N] [batch=N]
//	answer STATUS|hang [retry-after=SECONDS] [channel=C] [above=EVENTS] [per-event=D]
//	emit CHANNEL[*N]...    one event per millisecond; with *N, N events, and # in the name counts them
//	wait D
//	status | retry | takeover
//
// With channel or above, an answer applies only to the requests that have that channel or more events. The others are accepted.
func RunScripts(t *testing.T, open func(*testing.T, Env) Engine) {
	files, _ := filepath.Glob("testdata/scripts/*.txt")
	if len(files) == 0 {
		t.Fatal("no scripts")
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &script{t: t, began: time.Now()}
				s.engine = open(t, s.env())
				defer s.engine.Close()
				Golden(t, filepath.Join("scripts", filepath.Base(file)), []byte(s.play(string(text))))
			})
		})
	}
}

// script is one run of a file. It is also the rule's target and the destination of its log.
type script struct {
	t      *testing.T
	engine Engine
	began  time.Time

	mu     sync.Mutex
	answer string
	when   options
	output []string
}

// options are the KEY=VALUE arguments of a command.
type options map[string]string

func parseOptions(args []string) options {
	o := options{}
	for _, arg := range args {
		key, value, _ := strings.Cut(arg, "=")
		o[key] = value
	}
	return o
}

func (o options) number(key string) int {
	n, _ := strconv.Atoi(o[key])
	return n
}

func (o options) duration(key string) time.Duration {
	d, _ := time.ParseDuration(o[key])
	return d
}

func (s *script) env() Env {
	omit := func(_ []string, a slog.Attr) slog.Attr {
		if slices.Contains([]string{slog.TimeKey, "app", "rule", "err", "next_attempt"}, a.Key) {
			return slog.Attr{}
		}
		return a
	}
	return Env{
		Client: &http.Client{Transport: s}, Logger: slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{ReplaceAttr: omit})),
		Report: func(_, _ string, failure error) { s.print("report failing=%t", failure != nil) }, Rand: func() float64 { return 0.5 },
	}
}

func (s *script) play(text string) string {
	var lines []string
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if strings.HasPrefix(line, " ") {
			continue
		}
		lines = append(lines, line)
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			s.run(words[0], words[1:])
			synctest.Wait()
			s.mu.Lock()
			lines = append(lines, slices.Sorted(slices.Values(s.output))...) // the order within one millisecond is not defined
			s.output = nil
			s.mu.Unlock()
		}
	}
	return strings.Join(lines, "\n")
}

func (s *script) run(command string, args []string) {
	switch o := parseOptions(args); command {
	case "rule":
		s.engine.SetRule(dispatch.Rule{
			ID: "r", App: "demo", Source: o["source"], URL: "http://backend.test/" + o["path"], Secrets: []string{"whsec_" + strings.Repeat("c2VjcmV0", 6)},
			Timeout: o.duration("timeout"), Lanes: o.number("lanes"), Batch: o.number("batch"),
		})
	case "answer":
		s.mu.Lock()
		s.answer, s.when = args[0], o
		s.mu.Unlock()
	case "emit":
		for _, arg := range args {
			name, times, _ := strings.Cut(arg, "*")
			n, _ := strconv.Atoi(times)
			for i := range max(n, 1) {
				s.engine.Emit(strings.ReplaceAll(name, "#", strconv.Itoa(i)))
				time.Sleep(time.Millisecond)
				synctest.Wait()
			}
		}
	case "wait":
		d, err := time.ParseDuration(args[0])
		if err != nil {
			s.t.Fatal(err)
		}
		time.Sleep(d)
	case "status":
		r := s.engine.Status()
		state, _ := r.State()
		s.print("%s cursor=%s held=%d sent=%d failures=%d parked=%d", state, s.engine.Cursor(), r.Held, r.Sent, r.Failures, r.ParkedEvents)
	case "retry":
		s.engine.Retry()
	case "takeover":
		s.engine.TakeOver()
	default:
		s.t.Fatalf("unknown command %q", command)
	}
}

func (s *script) print(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.output = append(s.output, fmt.Sprintf("  %7.3f ", time.Since(s.began).Seconds())+fmt.Sprintf(format, args...))
}

// Write receives one log line.
func (s *script) Write(line []byte) (int, error) {
	s.print("%s", bytes.TrimSpace(line))
	return len(line), nil
}

// RoundTrip responds after about 10 ms. The exact time depends on the events, so that no two responses arrive at the same instant.
func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	events := s.engine.Events(body)
	s.mu.Lock()
	answer, when := cmp.Or(s.answer, "200"), s.when
	s.mu.Unlock()
	hasChannel := slices.ContainsFunc(events, func(e string) bool { return strings.HasPrefix(e, when["channel"]) })
	if !hasChannel || len(events) <= when.number("above") {
		answer = "200"
	}
	list := strings.Join(events, " ")
	takes := 10*time.Millisecond + time.Duration(crc32.ChecksumIEEE([]byte(list))%1e6) + time.Duration(len(events))*when.duration("per-event")
	if answer == "hang" {
		takes = time.Hour
	}
	if len(events) > 6 {
		list = fmt.Sprintf("%s to %s, %d events", events[0], events[len(events)-1], len(events))
	}
	s.print("POST %s %.10s [%s] %s", r.URL.Path, r.Header.Get("Webhook-Id"), list, answer)
	select {
	case <-time.After(takes):
	case <-r.Context().Done():
		s.print("canceled [%s]", list)
		return nil, r.Context().Err()
	}
	response := &http.Response{Header: http.Header{}, Body: http.NoBody, Request: r}
	response.StatusCode, _ = strconv.Atoi(answer)
	if seconds := when["retry-after"]; seconds != "" {
		response.Header.Set("Retry-After", seconds)
	}
	return response, nil
}
