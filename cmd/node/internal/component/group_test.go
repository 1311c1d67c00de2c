package component

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

func TestGroupOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		events := make(chan string, 8)
		failure := errors.New("disk")
		g.DeferErr(func() error { events <- "close log"; return failure })
		g.Defer(func() { events <- "close host" })
		g.Go(func(ctx context.Context) {
			events <- "run"
			<-ctx.Done()
			events <- "return"
		})
		synctest.Wait()
		events <- "start"
		g.Start()
		if err := g.Close(); !errors.Is(err, failure) {
			t.Errorf("Close returned %v, want %v", err, failure)
		}
		var got []string
		for len(events) > 0 {
			got = append(got, <-events)
		}
		if want := []string{"start", "run", "return", "close host", "close log"}; !slices.Equal(got, want) {
			t.Errorf("events are %q, want %q", got, want)
		}
	})
}

func TestGroupThatNeverStarted(t *testing.T) {
	var g Group
	closed := false
	g.Go(func(context.Context) { t.Error("a task ran") })
	g.Defer(func() { closed = true })
	if err := g.Close(); err != nil || !closed {
		t.Errorf("Close returned %v; closed: %v", err, closed)
	}
}
