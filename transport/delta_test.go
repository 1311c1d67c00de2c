package transport

import (
	"strings"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/vcdiff"
	"innkeeper/transport/ably/wire"
)

// A message becomes a delta exactly when that makes its frame smaller, which depends on the format.
func TestDeltaWhereItsFrameIsSmaller(t *testing.T) {
	delivery := func(m frame.Message) *frame.Delivery {
		return &frame.Delivery{App: "demo", Name: "room", Serial: "01700000000000-001@test", ID: "abcdefghijkl:0", ConnID: "abcdefghijkl", TimeMs: 1700000000000,
			Messages: []frame.Message{m}}
	}
	size := func(f wire.Format, d *frame.Delivery) int {
		return len(wire.AppendMessage(nil, f, "room", d))
	}
	shortest := map[wire.Format]int{}
	for _, f := range []wire.Format{wire.JSON, wire.MsgPack} {
		for n := range 300 {
			base, next := delivery(stringMessage(noise()[:n]+"a")), delivery(stringMessage(noise()[:n]+"b"))
			forced := delivery(frame.Message{
				Name: "m", Kind: frame.BinaryData, Data: vcdiff.Encode(nil, base.Messages[0].Data, next.Messages[0].Data), Encoding: "utf-8/vcdiff",
				Extras: []byte(`{"delta":{"format":"vcdiff","from":"abcdefghijkl:0:0"}}`),
			})
			got, smaller := deltaOf(base, next, f), size(f, forced) < size(f, next)
			if (got != nil) != smaller || got != nil && size(f, got) != size(f, forced) {
				t.Errorf("%v, %d bytes: a delta %v; its frame has %d bytes, that of the message %d", f, n+1, got != nil, size(f, forced), size(f, next))
			}
			if smaller && shortest[f] == 0 {
				shortest[f] = n + 1
			}
		}
	}
	if shortest[wire.MsgPack] == 0 || shortest[wire.MsgPack] >= shortest[wire.JSON] {
		t.Errorf("deltas begin at %v bytes: msgpack, which carries them as they are, should be first", shortest)
	}
	// JSON writes a control character in six bytes.
	bells := strings.Repeat("\a", 40)
	if deltaOf(delivery(stringMessage(bells)), delivery(stringMessage(bells+"!")), wire.JSON) == nil {
		t.Error("40 bytes that take 240 in JSON are sent whole")
	}
}
