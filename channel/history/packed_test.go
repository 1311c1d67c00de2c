package history

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

func plainDelivery(stamp serial.Stamp) *frame.Delivery {
	return &frame.Delivery{
		App: "app", Name: "room", Serial: stamp.Format("series"), Prev: stamp.Prev().Position(), TimeMs: stamp.UnixMs(), Messages: []frame.Message{{}},
	}
}

func TestHistoryReturnsWhatItPacked(t *testing.T) {
	text := rapid.SampledFrom([]string{"", "a", "conn", "conn:1", "\x00\xff", string(make([]byte, 130))})
	data := rapid.SampledFrom([][]byte{nil, {}, {0}, make([]byte, 127), make([]byte, 600)})
	rapid.Check(t, func(t *rapid.T) {
		b, stamp := &buffer{first: 1}, serial.At(1_700_000_000_000, 0)
		var want []*frame.Delivery
		for range rapid.IntRange(1, 2*indexFrom).Draw(t, "publishes") {
			stamp = stamp.Advance(stamp.UnixMs() + rapid.Int64Range(0, 1000).Draw(t, "pause"))
			d := plainDelivery(stamp)
			d.Serial = stamp.Format(rapid.SampledFrom([]string{"one", "two", ""}).Draw(t, "series"))
			d.ID, d.ConnID, d.Messages = text.Draw(t, "id"), text.Draw(t, "conn"), nil
			d.TimeMs += rapid.Int64Range(-5000, 5000).Draw(t, "skew")
			for range rapid.IntRange(1, 2).Draw(t, "messages") {
				d.Messages = append(d.Messages, frame.Message{
					ID: text.Draw(t, "id"), Name: text.Draw(t, "name"), ClientID: text.Draw(t, "client"), Encoding: text.Draw(t, "encoding"),
					Kind: frame.DataKind(rapid.IntRange(0, 2).Draw(t, "kind")), Data: data.Draw(t, "data"), Extras: data.Draw(t, "extras"),
				})
			}
			if d.Epoch = rapid.SampledFrom([]string{"", "one", "two"}).Draw(t, "epoch"); rapid.Bool().Draw(t, "marked") {
				d.Offset, d.Mark = rapid.Uint64().Draw(t, "offset"), new(rapid.Make[frame.Mark]().Draw(t, "mark"))
				d.Mark.Retained = 0
			}
			want = append(want, d)
			b.add(stamp, 1, d)
			b.released++
		}
		for i, d := range want {
			e := &b.entries[i]
			if packed := i < len(want)-1 && e.size <= packMaxBytes; e.isPacked() != packed {
				t.Fatalf("entry %d of %d: packed is %v", i, len(want), e.isPacked())
			}
			if id, conn := e.ids(); !reflect.DeepEqual(e.delivery(), d) || id != d.ID || conn != d.ConnID || e.timeMs() != d.TimeMs {
				t.Fatalf("entry %d is %+v, want %+v", i, e.delivery(), d)
			}
			if found, _ := b.find(d.ID); d.ID != "" && (found == nil || found.delivery().ID != d.ID) {
				t.Fatalf("the ID of entry %d is not found", i)
			}
		}
	})
}

// This test fails if a new field of Delivery or Message is neither encoded nor checked by isPlain.
func TestPackingLosesNoField(t *testing.T) {
	stamp := serial.At(1_700_000_000_000, 1)
	for _, part := range []func(*frame.Delivery) any{
		func(d *frame.Delivery) any { return d }, func(d *frame.Delivery) any { return &d.Messages[0] },
	} {
		for i := range reflect.TypeOf(part(plainDelivery(stamp))).Elem().NumField() {
			d := plainDelivery(stamp)
			switch field := reflect.ValueOf(part(d)).Elem().Field(i); {
			case field.Kind() == reflect.String:
				field.SetString("other")
			case field.Kind() == reflect.Bool:
				field.SetBool(true)
			case field.Kind() == reflect.Slice:
				field.Set(reflect.MakeSlice(field.Type(), 2, 2))
			case field.Kind() == reflect.Pointer:
				field.Set(reflect.New(field.Type().Elem()))
			case field.CanInt():
				field.SetInt(7)
			default:
				field.SetUint(7)
			}
			e := entry{kept: d, stamp: stamp}
			if e.pack(nil); !reflect.DeepEqual(e.delivery(), d) {
				t.Errorf("got %+v, want %+v", e.delivery(), d)
			}
		}
	}
}
