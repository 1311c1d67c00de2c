package messages

import (
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/dispatchtest"
)

var channelSources = []string{dispatch.SourceChannelMessage, dispatch.SourceChannelPresence, dispatch.SourceChannelOccupancy}

func TestEverySourceReachesEveryKindOfTarget(t *testing.T) {
	dispatchtest.CheckSources(t, channelSources, func(t *testing.T, r dispatch.Rule) (requests []dispatchtest.Request) {
		w := newTapWorld(t, r)
		defer w.taps.Close()
		switch r.Source {
		case dispatch.SourceChannelMessage:
			w.publish("c", "hello")
		case dispatch.SourceChannelPresence:
			w.publish("c", "")
		default:
			w.count("c", 2)
		}
		rest(time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, q := range w.requests {
			requests = append(requests, dispatchtest.Request{ContentType: q.header.Get("Content-Type"), Body: []byte(q.body)})
		}
		return requests
	})
}

func TestSampleEventsOfAllSources(t *testing.T) {
	for _, source := range channelSources {
		synctest.Test(t, func(t *testing.T) {
			queue := &dispatchtest.MemoryTarget{}
			w := newTapWorld(t, queue.Rule(source, dispatch.Innkeeper))
			defer w.taps.Close()
			dispatchtest.CheckSample(t, w.taps.Probe("demo", "r"), queue)
		})
	}
}
