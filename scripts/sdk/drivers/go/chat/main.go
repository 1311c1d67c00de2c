// Command chat is a worker for the scenarios in conversations.mjs. The README of the drivers describes it.
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"innkeeper/packaging/libraries/go/backend"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	cfg := backend.WorkConfig{Group: os.Getenv("GROUP"), Prefix: os.Getenv("PREFIX"), Lease: 24 * time.Second, FinishTimeout: time.Millisecond}
	if ms, err := strconv.Atoi(os.Getenv("VACATED_MS")); err == nil {
		cfg.VacatedTimeout = max(time.Nanosecond, time.Duration(ms)*time.Millisecond)
	}
	if ms, err := strconv.Atoi(os.Getenv("IDLE_MS")); err == nil {
		cfg.Wake, cfg.IdleTimeout = []string{"question"}, time.Duration(ms)*time.Millisecond
	}
	if ms, err := strconv.Atoi(os.Getenv("LEASE_MS")); err == nil {
		cfg.Lease = time.Duration(ms) * time.Millisecond
	}
	if ms, err := strconv.Atoi(os.Getenv("FINISH_MS")); err == nil {
		cfg.FinishTimeout = time.Duration(ms) * time.Millisecond
	}
	cfg.OnError = func(err error) { log.Print(err) }
	if err := backend.Work(ctx, cfg, handle); err != nil {
		log.Fatal(err)
	}
}

func handle(ctx context.Context, job *backend.Job) error {
	defer fmt.Println(job.Channel)
	options := backend.MessageOptions{
		Names: []string{cmp.Or(os.Getenv("NAME"), "question")}, Cancel: "cancel", CancelOwn: os.Getenv("CANCEL_OWN") != "", MaxAttempts: 2,
	}
	for m, err := range job.Messages(ctx, options) {
		if err == nil {
			err = answer(job, m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func answer(job *backend.Job, m *backend.Message) error {
	if limit, ok := strings.CutPrefix(m.Text(), "history "); ok {
		return describeHistory(m, limit)
	}
	if m.Repeat && m.Text() == "attempt" {
		return m.Reply("answer", strconv.Itoa(m.Attempt))
	}
	if m.Repeat && strings.HasPrefix(m.Text(), "refund") {
		return describeRepeat(m)
	}
	request, err := http.NewRequestWithContext(m.Context(), http.MethodGet, os.Getenv("MODEL")+"/"+m.Text(), nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return errors.New("the request has ended") // like the clients of some real models, it has its own error for an abort
	}
	defer response.Body.Close()
	return m.Stream("answer", text(job, response.Body))
}

func text(job *backend.Job, body io.Reader) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		lines := bufio.NewScanner(body)
		for more := true; more && lines.Scan(); {
			switch lines.Text() {
			case "error":
				more = yield("", errors.New("planted secret"))
			case "tool":
				more = yield("", job.Publish("tool", nil))
			default:
				more = yield(lines.Text(), nil)
			}
		}
	}
}

func describeRepeat(m *backend.Message) error {
	published, err := m.Published()
	if err != nil {
		return err
	}
	history, err := m.HistoryWithPublished(0)
	if err != nil {
		return err
	}
	earlier := 0
	for _, turn := range history.Turns {
		earlier += len(turn.Published)
	}
	return m.Reply("answer", fmt.Sprintf("%s after %d", published[0].Name, earlier))
}

func describeHistory(m *backend.Message, limit string) error {
	count, _ := strconv.Atoi(limit)
	history, err := m.History(count)
	if err != nil {
		return err
	}
	turns := []string{}
	for _, turn := range history.Turns {
		reply := "-"
		if turn.Reply != nil {
			reply = turn.Reply.Text()
		}
		turns = append(turns, fmt.Sprint(turn.Question.Text(), " ", turn.Status, " ", reply))
	}
	return m.Reply("answer", map[string]any{"turns": turns, "more": history.More, "expired": history.Expired})
}
