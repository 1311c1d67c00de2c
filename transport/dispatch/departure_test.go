package dispatch

import (
	"bytes"
	"testing"

	"innkeeper/channel/event"
	"innkeeper/transport/dispatch/target"
)

func TestOnlyOurOwnFormatsHaveTheDeparture(t *testing.T) {
	const fields = `"ends":123,"left_ms":1697206286534,"reason":"proxy_restart"}`
	for _, kind := range []Kind{Vacated, MemberRemoved} {
		plain := Event{Seq: 140, ID: "7f3a91c2-140", App: "demo", Channel: "presence:a", Kind: kind, TimeMs: 1697206291534, Ends: 123}
		left := plain
		left.Left = event.Departure{TimeMs: 1697206286534, Reason: event.ReasonProxyRestart}
		for format := range formats {
			rule := &Rule{ID: "state", App: "demo", Format: format}
			with, without := body(rule, []Event{left}), body(rule, []Event{plain})
			own := format == Innkeeper || format == CloudEvents
			mentioned := bytes.Contains(with, []byte("1697206286534")) || bytes.Contains(with, []byte("proxy_restart"))
			switch {
			case own && !bytes.Contains(with, []byte(fields)), !own && mentioned:
				t.Errorf("%s: a %v with a departure is %s", format, kind, with)
			case bytes.Contains(without, []byte("left_ms")):
				t.Errorf("%s: a %v without a departure is %s", format, kind, without)
			}
		}
	}
}

// Queues, tables and Lambda functions receive one record for each event instead of a batch.
func TestRecordsHaveTheDeparture(t *testing.T) {
	left := event.Departure{TimeMs: 1697206286534, Reason: event.ReasonProxyRestart}
	for _, format := range []Format{Innkeeper, CloudEvents} {
		for _, kind := range []Kind{Vacated, MemberRemoved} {
			rule, codec := &Rule{ID: "state", App: "demo", Format: format}, formats[format].codec
			item := codec.event(rule, &Event{Seq: 140, ID: "7f3a91c2-140", App: "demo", Channel: "a", Kind: kind, Left: left}, nil)
			var record target.Record
			codec.single(rule, "site", &item, &record)
			if !bytes.Contains(record.Body, []byte(`"left_ms":1697206286534,"reason":"proxy_restart"`)) {
				t.Errorf("%s: the record of a %v is %s", format, kind, record.Body)
			}
		}
	}
}
