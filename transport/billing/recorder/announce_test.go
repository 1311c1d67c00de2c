package recorder

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/billing/meter"
)

// slowGateway records the IDs that it publishes. Each publish is faster than the one before, so concurrent publishes overtake each other.
type slowGateway struct {
	Gateway

	mu    sync.Mutex
	calls int
	ids   map[string][]string // by app
}

func (g *slowGateway) AnnounceKept(_ context.Context, app, _, _, id string, _ any) {
	g.mu.Lock()
	g.calls++
	delay := time.Second / time.Duration(g.calls)
	g.mu.Unlock()
	time.Sleep(delay)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ids[app] = append(g.ids[app], id)
}

func TestMinutesOfAnAppAreAnnouncedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const apps, minutes = 3 * announceLanes, 6
		g := &slowGateway{ids: map[string][]string{}}
		a := &announcer{gateway: func() Gateway { return g }, due: make(chan struct{}, 1)}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var running sync.WaitGroup
		running.Go(func() { a.run(ctx) })
		for minute := range int64(minutes) {
			var batch []meter.Entry
			for app := range apps {
				batch = append(batch, meter.Entry{Series: meter.AppSeries(strconv.Itoa(app)), Unit: meter.Minute, StartMs: minute * 60_000})
			}
			a.add(batch)
			synctest.Wait() // the first batch is under way, and the others wait together
		}
		running.Wait()
		for app := range apps {
			if ids := g.ids[strconv.Itoa(app)]; len(ids) != minutes || !slices.IsSorted(ids) {
				t.Fatalf("app %d: got %q, want %d minutes in order", app, ids, minutes)
			}
		}
	})
}

func TestFullBacklogDropsTheNewestMinutes(t *testing.T) {
	var log strings.Builder
	a := &announcer{logger: slog.New(slog.NewTextHandler(&log, nil)), due: make(chan struct{}, 1)}
	a.waiting = make([]meter.Entry, maxWaiting-1, maxWaiting+2)
	a.add([]meter.Entry{{StartMs: 1}, {StartMs: 2}, {StartMs: 3}})
	if last := a.waiting[len(a.waiting)-1].StartMs; len(a.waiting) != maxWaiting || last != 1 {
		t.Errorf("%d minutes wait, and the last begins at %d; want %d and 1", len(a.waiting), last, maxWaiting)
	}
	if !strings.Contains(log.String(), "dropped=2") {
		t.Errorf("the log does not count the dropped minutes: %q", log.String())
	}
}
