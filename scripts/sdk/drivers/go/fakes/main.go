// Command fakes is the equivalent of fakes.mjs.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"innkeeper/packaging/libraries/go/backend"
)

const limit = 65_536

func handle(ctx context.Context, job *backend.Job) (err error) {
	switch behavior := strings.Split(job.Channel, ":")[1]; behavior {
	case "early":
	case "finish":
		job.Finish()
	case "repeat":
		return repeat(ctx, job)
	case "sizes":
		for _, data := range []any{make([]byte, limit-4), make([]byte, limit-3), strings.Repeat("é", limit/2)} {
			if refusal, ok := errors.AsType[*backend.Error](job.Publish("fits", data)); ok {
				err = job.Publish(fmt.Sprintf("%d/%d", refusal.Code, refusal.StatusCode), nil)
			}
		}
		job.Finish()
	case "feed":
		for round := range job.Every(ctx, time.Hour) {
			err = job.Publish(fmt.Sprint("round", round), nil)
		}
		if !job.Sleep(ctx, time.Hour) {
			err = job.Publish("stopped", nil)
		}
	default:
		return answer(ctx, job, behavior)
	}
	return err
}

func answer(ctx context.Context, job *backend.Job, behavior string) error {
	for m, err := range job.Messages(ctx, backend.MessageOptions{Names: []string{"question"}}) {
		switch {
		case err != nil:
		case behavior == "endless":
			err = m.Stream("answer", func(yield func(string, error) bool) {
				for yield(strings.Repeat("x", 30_000), nil) {
					job.Sleep(ctx, 50*time.Millisecond)
				}
			})
		case behavior == "large":
			err = m.Reply("answer", strings.Repeat("x", limit-70))
		default:
			err = m.Reply("answer", strings.Repeat("x", limit-100))
		}
		if err != nil {
			return err
		}
		if err := m.Reply("again", nil); err != nil {
			_ = job.Publish("refused", nil) // the scenario expects it
		}
	}
	return nil
}

func repeat(ctx context.Context, job *backend.Job) error {
	for m, err := range job.Messages(ctx, backend.MessageOptions{Names: []string{"question"}}) {
		if err != nil {
			return err
		}
		_ = job.Publish(map[bool]string{true: "note", false: "refund"}[m.Repeat], nil) // the scenario expects it
		history, err := m.HistoryWithPublished(0)
		if !m.Repeat && len(history.Turns) == 0 {
			return errors.Join(err, errors.New("planted failure"))
		}
		var names []string
		for _, turn := range append(history.Turns, backend.Turn{Published: history.Published}) {
			for _, published := range turn.Published {
				names = append(names, published.Name)
			}
		}
		if err := m.Reply(strings.Join(names, "+"), nil); err != nil {
			return err
		}
	}
	return nil
}

func delivery(event map[string]any) map[string]any {
	event["type"], event["channel"] = "occupied", "a"
	r, err := backend.FakeDelivery{Secret: os.Getenv("SECRET"), Events: []map[string]any{event}}.Request("/")
	if err != nil {
		log.Fatal(err)
	}
	body, _ := io.ReadAll(r.Body)
	headers := map[string]string{}
	for name := range r.Header {
		headers[name] = r.Header.Get(name)
	}
	return map[string]any{"body": string(body), "headers": headers}
}

func main() {
	ctx, jobs := context.Background(), map[string]any{}
	for behavior := range strings.SplitSeq(os.Getenv("BEHAVIORS"), ",") {
		question := backend.FakeMessage{Name: "question"}
		job := backend.NewFakeJob("test:"+behavior, question)
		if behavior == "repeat" {
			job = backend.NewFakeJob(job.Channel, question, question)
			job.AlreadyPublished = []backend.FakeMessage{{Name: "refund"}}
		}
		err := job.Run(ctx, handle)
		_ = job.Publish("late", nil) // it must not appear
		sent := []string{}
		for _, m := range job.Sent() {
			sent = append(sent, m.Name)
		}
		jobs[behavior] = map[string]any{"failed": err != nil, "finished": job.Finished(), "sent": sent}
	}
	deliveries := []any{delivery(map[string]any{}), delivery(map[string]any{"seq": 1}), delivery(map[string]any{"seq": 1})}
	_ = json.NewEncoder(os.Stdout).Encode(map[string]any{"jobs": jobs, "deliveries": deliveries})
	log.Fatal(backend.Work(ctx, backend.WorkConfig{Group: os.Getenv("GROUP"), Prefix: os.Getenv("PREFIX"), Lease: 24 * time.Second}, handle))
}
