package pusher

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/gateway"
	"innkeeper/transport/pusher/names"
	"innkeeper/transport/pusher/webhook"
	"innkeeper/transport/pusher/wire"
)

const (
	// CacheTTL is how long a cache channel keeps its last event. The node gives these channels a stream of one message.
	CacheTTL = 30 * time.Minute
	// cacheMissWindow is the period in which the misses of one channel share a message ID, so that only the first causes a webhook.
	cacheMissWindow = 5 * time.Second
)

// CachedEvent returns the data of the event that a cache channel holds, and when it expires. ok is false if there is none.
func CachedEvent(ctx context.Context, g *gateway.Gateway, app, channel string) (data []byte, expires time.Time, ok bool, err error) {
	result, err := g.Channels().History(ctx, app, channel, frame.History{ByOffset: &frame.OffsetQuery{Limit: 1, Reverse: true}})
	if err != nil || len(result.Deliveries) == 0 || len(result.Deliveries[0].Messages) == 0 {
		return nil, expires, false, err
	}
	d := result.Deliveries[0]
	_, data, ok = wire.EventOf(&d.Messages[0], d.Receipt)
	return data, time.UnixMilli(d.TimeMs).Add(CacheTTL), ok, nil
}

// reportCacheMiss causes a cache_miss webhook if the channel holds no event. A miss leaves nothing in its own channel, so it is published
// on names.CacheMisses, from where the dispatcher delivers it. This blocks the subscriber's read loop.
func (d *Dialect) reportCacheMiss(app *App, channel string) {
	if !app.Webhooks.Has(webhook.CacheMiss) {
		return
	}
	ctx := context.Background() // the gateway limits each request
	// An error counts as a miss, because refilling the cache does no harm.
	if _, _, hit, _ := CachedEvent(ctx, d.Gateway, app.ID, channel); hit {
		return
	}
	window := d.Gateway.Config().Auth.Clock.Now().UnixMilli() / cacheMissWindow.Milliseconds()
	digest := sha256.Sum256([]byte(channel))
	id := fmt.Sprintf("miss-%x-%d", digest[:12], window)
	miss := frame.Message{ID: frame.MessageID(id, 0), Kind: frame.StringData, Data: []byte(channel)}
	p := frame.Publish{ID: id, MsgSerial: frame.NoSerial, Messages: []frame.Message{miss}}
	if _, err := d.Gateway.InternalChannels().Publish(ctx, app.ID, names.CacheMisses, p); err != nil {
		d.Logger.Warn("cache_miss webhook was not queued", "app", app.ID, "channel", channel, "err", err)
	}
}
