package frame

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"
)

func level3Frames() []any {
	messages := []Message{{Name: "n", Kind: StringData, Data: []byte("x")}}
	d := &Delivery{
		App: "a", Name: "c", Serial: "s", Messages: messages, Offset: 7, Epoch: "e", Exclude: "conn",
		Mark: &Mark{Top: 7, Floor: 2, ExpiresMs: 3, ForgetMs: 4, Version: 5, VersionEpoch: "v", Durable: true, Key: "k"},
	}
	retained := &Delivery{Serial: "r", Epoch: "e", Mark: &Mark{Top: 6, Retained: RetainedState}}
	return append([]any{
		d,
		&Registered{App: "a", Name: "c", Epoch: "e"},
		&Caused{Registered: &Registered{Offset: 1, Epoch: "e"}, Trace: Trace{ID: [16]byte{1}}},
		&Published{Req: 1, Offset: 7, Epoch: "e", Dropped: true},
		&HistoryResult{Req: 1, Offset: 7, Epoch: "e", Deliveries: []*Delivery{d}},
		&Publish{Messages: messages, Exclude: "conn", SkipHistory: true, IdempotencyKey: "k", Version: 5, VersionEpoch: "v", Trace: &Trace{}},
		&Publish{RemoveHistory: true},
		&ListResult{Req: 1, Channels: []Listed{{App: "a", Name: "idle"}, {App: "a", Name: "c", Traffic: Traffic{Messages: 3, Bytes: 900}}}},
		&Query{App: "a", Name: "c", Req: 1, Region: "eu"},
		&History{Req: 1, ByOffset: &OffsetQuery{Since: true, Offset: 3, Epoch: "e", Limit: -1, Reverse: true}},
		&CopyPart{Deliveries: []*Delivery{retained, d}},
		&PastPage{Channels: []PastChannel{{Deliveries: []*Delivery{retained, d}}}},
		&Publish{Rollup: sampleRollup},
		&Delivery{Serial: "s", Rollup: sampleRollup},
	}, receiptFrames()...)
}

func encodeAny(m any) (encoded []byte, decode func([]byte) (any, error)) {
	switch m := m.(type) {
	case ToOwner:
		return AppendToOwner(nil, m), func(b []byte) (any, error) { return DecodeToOwner(b) }
	case ToGateway:
		return AppendToGateway(nil, m), func(b []byte) (any, error) { return DecodeToGateway(b) }
	}
	return AppendToHost(nil, m.(ToHost)), func(b []byte) (any, error) { return DecodeToHost(b) }
}

func TestLevel3FieldsSurviveEncoding(t *testing.T) {
	for _, m := range level3Frames() {
		encoded, decode := encodeAny(m)
		if got, err := decode(encoded); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%T decodes to %+v, %v; want %+v", m, got, err, m)
		}
		for n := range len(encoded) {
			if _, err := decode(encoded[:n]); err == nil {
				t.Errorf("%T cut to %d bytes decodes", m, n)
			}
		}
	}
}

// Deliveries are stored on disk in this layout.
func TestStoredLayoutOfAMark(t *testing.T) {
	const want = "e115" + "00" + "07" + "0165" + "04636f6e6e" + "01" + "0702" + "0608" + "05" + "0176" + "01" + "016b" + "00"
	encoded, _ := encodeAny(level3Frames()[0])
	if got := hex.EncodeToString(encoded); !strings.HasPrefix(got, want) {
		t.Errorf("the frame is %s, want the prefix %s", got, want)
	}
}

func FuzzLevel3Frames(f *testing.F) {
	for _, m := range level3Frames() {
		encoded, _ := encodeAny(m)
		f.Add(encoded)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		IsMarker(b)
		StoredReceipt(b)
		for _, like := range []any{&Publish{}, &Delivery{}, &CopyPart{}} {
			_, decode := encodeAny(like)
			if m, err := decode(b); err == nil {
				again, _ := encodeAny(m)
				if _, err := decode(again); err != nil {
					t.Fatalf("%+v does not decode after encoding: %v", m, err)
				}
			}
		}
	})
}
