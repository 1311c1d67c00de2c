package messages

import (
	"context"
	"fmt"
	"sort"
	"sync"
	"testing"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/channel/serial"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/dispatchtest"
)

func TestReceivers(t *testing.T) {
	dispatchtest.RunReceivers(t, dispatch.SourceChannelMessage, func(t *testing.T, rule dispatch.Rule, random func() float64) func(string) string {
		source := &endlessHistory{publishes: map[string][]*frame.Delivery{}, delivered: map[string]string{}}
		source.engine = New(Config{Source: source, Rand: random})
		t.Cleanup(source.engine.Close)
		if err := source.engine.Replace("demo", []dispatch.Rule{rule}); err != nil {
			t.Fatal(err)
		}
		return source.publish
	})
}

// endlessHistory is a ChannelSource whose messages never expire.
type endlessHistory struct {
	ChannelSource // rules about messages call only the methods below
	engine        *Engine

	mu        sync.Mutex
	count     int
	publishes map[string][]*frame.Delivery
	delivered map[string]string
}

func (h *endlessHistory) publish(name string) (id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.count++
	d := &frame.Delivery{
		App: "demo", Name: name, Serial: fmt.Sprintf("%014d-000@s", h.count), ID: fmt.Sprint("id", h.count), TimeMs: time.Now().UnixMilli(),
		Messages: []frame.Message{{Name: "m"}},
	}
	h.publishes[name] = append(h.publishes[name], d)
	h.engine.Changed(host.Change{Epoch: 1, App: "demo", Name: name, Delivered: h.delivered[name], What: channel.SourceHistory, Latest: serial.Parse(d.Serial)})
	return d.Serial + ":0"
}

func (h *endlessHistory) History(_ context.Context, _, name string, q frame.History) (frame.HistoryResult, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := h.publishes[name]
	rest := all[sort.Search(len(all), func(i int) bool { return frame.SerialPosition(all[i].Serial) > q.After }):]
	page := rest[:min(len(rest), q.Limit)]
	return frame.HistoryResult{Complete: true, Deliveries: page, More: len(page) < len(rest), Serial: all[len(all)-1].Serial}, nil
}

func (h *endlessHistory) Delivered(_ uint32, _ uint64, _, name, position string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.delivered[name] = max(h.delivered[name], position)
}
