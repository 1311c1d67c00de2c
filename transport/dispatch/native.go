package dispatch

import (
	"bytes"
	"strconv"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/grpc"
)

// nativeCodec is the innkeeper format. Each item's data is one JSON object with id, app and type.
type nativeCodec struct{}

func (nativeCodec) event(_ *Rule, e *Event, _ *frame.Counts) Item {
	return dataItem(appendEvent(make([]byte, 0, 208+len(e.Channel)), e))
}

func (nativeCodec) deliveries(r *Rule, _ string, list []*frame.Delivery, _ string) []Item {
	items := make([]Item, 0, len(list))
	var array []byte
	field := `,"message":`
	if r.Source == SourceChannelPresence {
		field = `,"presence":`
	}
	for _, d := range list {
		if frame.Annotations(d) {
			continue
		}
		d = frame.Full(d)
		selected := toldOf(r, d)
		for i := range selected {
			one := selected[i : i+1]
			it := Item{ID: idOf(one), Channel: d.Name, Count: 1, Trace: d.Trace}
			it.Serial, it.TimestampMs = d.Serial, d.TimeMs
			it.Event, it.Message = describe(one[0])
			array = wire.AppendHistory(array[:0], wire.JSON, one)
			it.Data = append(nativeHead(r, &it, len(field)+len(array)), field...)
			it.Data = append(append(it.Data, array[1:len(array)-1]...), '}')
			items = append(items, it)
		}
	}
	return items
}

// describe returns the event type of a message or presence change, and its fields for routing keys.
func describe(p wire.Past) (event string, fields target.Message) {
	if len(p.Of.Presence) > 0 {
		m := &p.Of.Presence[p.Index]
		event = presenceWords[m.Action]
		return event, target.Message{ID: m.ID, Name: event, ClientID: m.ClientID, Extras: m.Extras}
	}
	m := &p.Of.Messages[p.Index]
	fields = target.Message{ID: m.ID, Name: m.Name, ClientID: m.ClientID, Extras: m.Extras}
	if m.ID == "" && p.Of.ID != "" {
		fields.ID = frame.MessageID(p.Of.ID, p.Index)
	}
	switch {
	case m.Edit == nil:
		return "message", fields
	case m.Edit.Action == frame.MessageDelete:
		return "delete", fields
	}
	return "update", fields
}

func (nativeCodec) occupancy(r *Rule, channel string, nowMs int64, active bool, counts *frame.Counts) Item {
	it := occupancyItem(channel, nowMs)
	it.Data = strconv.AppendBool(append(nativeHead(r, &it, 0), `,"active":`...), active)
	it.Data = append(counts.AppendJSON(append(it.Data, `,"occupancy":`...)), '}')
	return it
}

func (nativeCodec) gap(r *Rule, channel, after, reason string) Item {
	it := gapItem(r, channel, after)
	it.Data = appendString(append(nativeHead(r, &it, 0), `,"after":`...), after)
	if reason != "" {
		it.Data = appendString(append(it.Data, `,"reason":`...), reason)
	}
	it.Data = append(it.Data, '}')
	return it
}

// nativeHead begins the JSON object of an item that is not in the partition log, and reserves room for more bytes.
func nativeHead(r *Rule, it *Item, more int) []byte {
	const fixedBytes = 80 // the keys, the quotes and the time
	dst := make([]byte, 0, fixedBytes+len(it.ID)+len(r.App)+len(it.Channel)+len(it.Event)+more)
	dst = appendString(append(dst, `{"id":`...), it.ID)
	dst = appendString(append(dst, `,"app":`...), r.App)
	dst = appendString(append(dst, `,"channel":`...), it.Channel)
	dst = appendString(append(dst, `,"type":`...), it.Event)
	if it.TimestampMs != 0 {
		dst = strconv.AppendInt(append(dst, `,"time_ms":`...), it.TimestampMs, 10)
	}
	return dst
}

// Rename changes the ID of an item, also in its data if that begins with the ID.
func (it *Item) Rename(id string) {
	const head = `{"id":`
	if rest, ok := bytes.CutPrefix(it.Data, appendString([]byte(head), it.ID)); ok {
		it.Data = append(appendString([]byte(head), id), rest...)
	}
	it.ID = id
}

// batch has events of one app only: a request for several apps would disclose one app's secrets to another.
func (nativeCodec) batch(r *Rule, _ string, _ int64, items []Item) target.Record {
	dst := appendString([]byte(`{"app":`), r.App)
	dst = appendString(append(dst, `,"rule":`...), r.ID)
	return target.Record{Body: append(appendItems(append(dst, `,"events":`...), items), '}')}
}

func (nativeCodec) single(r *Rule, _ string, it *Item, record *target.Record) {
	dst := append(make([]byte, 0, len(it.Data)+len(r.ID)+12), it.Data[:len(it.Data)-1]...)
	record.Body = append(appendString(append(dst, `,"rule":`...), r.ID), '}')
}

// cloudEventsCodec wraps each event of the innkeeper format in a CloudEvent.
type cloudEventsCodec struct{ nativeCodec }

func (cloudEventsCodec) batch(r *Rule, _ string, _ int64, items []Item) target.Record {
	body := []byte{'['}
	for i := range items {
		body = appendCloudEvent(appendComma(body, i), r, &items[i])
	}
	if r.Batch == 1 { // many receivers support only the structured mode
		return target.Record{Body: body[1:], ContentType: target.CloudEventType}
	}
	return target.Record{Body: append(body, ']'), ContentType: target.CloudEventBatchType}
}

func (cloudEventsCodec) single(r *Rule, _ string, it *Item, record *target.Record) {
	record.Body, record.ContentType = appendCloudEvent(nil, r, it), target.CloudEventType
}

func appendCloudEvent(dst []byte, r *Rule, it *Item) []byte {
	record := it.record(r)
	record.Body = it.Data
	return target.AppendCloudEvent(dst, r.App, r.ID, &record)
}

// centrifugoCodec is Centrifugo's channel state event. It supports only events of the partition log.
type centrifugoCodec struct {
	nativeCodec
	versions *versionClock // not shared with other targets
}

func (c centrifugoCodec) event(r *Rule, e *Event, _ *frame.Counts) Item {
	if r.Kind == nil && r.grpc() {
		return dataItem(grpc.AppendNotifyEvent(nil, e.Channel, e.Kind.String(), e.TimeMs, c.versions.next()))
	}
	return dataItem(appendCentrifugo(nil, e, c.versions.next()))
}

func (centrifugoCodec) batch(r *Rule, _ string, _ int64, items []Item) (record target.Record) {
	if !r.grpc() {
		return target.Record{Body: append(appendItems([]byte(`{"events":`), items), '}')}
	}
	for i := range items { // concatenating protobuf messages merges their repeated fields
		record.Body = append(record.Body, items[i].Data...)
	}
	return record
}

func (centrifugoCodec) single(_ *Rule, _ string, it *Item, record *target.Record) {
	record.Body = it.Data
}
