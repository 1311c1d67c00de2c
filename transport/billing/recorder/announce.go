package recorder

import (
	"context"
	"log/slog"
	"sync"
	"unsafe"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/ring"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/gateway"
)

const (
	// announceLanes is how many minutes are published at a time. At 80 ms each, that is enough for 24,000 apps.
	announceLanes = 32
	// maxWaitingBytes bounds the minutes that wait for their turn.
	maxWaitingBytes = 64 << 20
	maxWaiting      = maxWaitingBytes / int(unsafe.Sizeof(meter.Entry{}))
)

// announcer publishes committed minutes on the apps' metachannels. The minutes of all apps end together, so they do not go through the
// gateway's short queue of best-effort events.
type announcer struct {
	gateway      func() Gateway
	incarnations meter.Incarnations
	logger       *slog.Logger
	due          wakeup.Signal // capacity 1

	mu      sync.Mutex
	waiting []meter.Entry
}

// add queues minutes. It does not block.
func (a *announcer) add(minutes []meter.Entry) {
	if len(minutes) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if room := maxWaiting - len(a.waiting); len(minutes) > room {
		a.logger.Warn("too many minutes wait to be published on [meta]stats:minute; their usage is recorded", "dropped", len(minutes)-room)
		minutes = minutes[:room]
	}
	a.waiting = append(a.waiting, minutes...)
	a.due.Raise()
}

// run publishes until ctx ends. Each app's minutes stay in order.
func (a *announcer) run(ctx context.Context) {
	for {
		select {
		case <-a.due:
		case <-ctx.Done():
			return
		}
		a.mu.Lock()
		minutes := a.waiting
		a.waiting = nil
		a.mu.Unlock()
		var lanes [announceLanes][]*meter.Entry
		for i := range minutes {
			lane := &lanes[ring.Hash(minutes[i].App(), "")%announceLanes]
			*lane = append(*lane, &minutes[i])
		}
		var publishing sync.WaitGroup
		for _, lane := range lanes {
			if len(lane) > 0 {
				publishing.Go(func() { a.publish(ctx, lane) })
			}
		}
		publishing.Wait()
	}
}

func (a *announcer) publish(ctx context.Context, minutes []*meter.Entry) {
	for _, e := range minutes {
		if ctx.Err() != nil {
			return
		}
		if a.incarnations.Current(e.Series) != e.Series {
			continue // the last minute of a deleted app
		}
		app := e.App()
		a.gateway().AnnounceKept(ctx, app, gateway.MetaStatsMinute, "update", "stats-"+app+"-"+e.Unit.ID(e.StartMs), e.Flat(app))
	}
}
