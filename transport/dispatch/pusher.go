package dispatch

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strconv"

	"innkeeper/channel/frame"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/pusher/webhook"
)

var pusherKinds = map[Kind]webhook.Kind{
	Occupied: webhook.ChannelOccupied, Vacated: webhook.ChannelVacated, MemberAdded: webhook.MemberAdded, MemberRemoved: webhook.MemberRemoved,
}

// pusherCodec is the format of Pusher's webhooks. It has no gap markers, because Pusher's libraries fail on unknown events.
type pusherCodec struct{}

func (pusherCodec) event(r *Rule, e *Event, _ *frame.Counts) Item {
	return dataItem(r.Pusher.State(pusherKinds[e.Kind], e.Channel, e.User, e.ID, e.Seq))
}

func (pusherCodec) deliveries(r *Rule, _ string, list []*frame.Delivery, _ string) (items []Item) {
	for _, d := range list {
		for i, data := range r.Pusher.Messages(d) {
			it := Item{ID: d.Serial + ":" + strconv.Itoa(i), Channel: d.Name, Count: 1, Trace: d.Trace}
			it.Data, it.Serial, it.TimestampMs = data, d.Serial, d.TimeMs
			items = append(items, it)
		}
	}
	return items
}

func (pusherCodec) occupancy(_ *Rule, channel string, nowMs int64, _ bool, counts *frame.Counts) Item {
	it := occupancyItem(channel, nowMs)
	it.Data = webhook.Count(channel, counts)
	return it
}

func (pusherCodec) gap(r *Rule, channel, after, _ string) Item {
	it := gapItem(r, channel, after)
	it.Omit = true
	return it
}

// batch derives the ID from the body, because a late retry of the same events has another time_ms.
func (pusherCodec) batch(r *Rule, _ string, nowMs int64, items []Item) target.Record {
	events := make([][]byte, len(items))
	for i := range items {
		events[i] = items[i].Data
	}
	body := webhook.Body(webhook.RequestTime(items[len(items)-1].TimestampMs, nowMs), events)
	digest := sha256.Sum256(append([]byte(r.Cursor()+"\x00"), body...))
	record := target.Record{ID: "msg_" + hex.EncodeToString(digest[:16]), Body: body, Headers: map[string]string{}}
	h := http.Header{}
	r.Pusher.Sign(h, record.Body)
	for name := range h {
		record.Headers[name] = h.Get(name)
	}
	return record
}

func (pusherCodec) single(_ *Rule, _ string, it *Item, record *target.Record) { record.Body = it.Data }
