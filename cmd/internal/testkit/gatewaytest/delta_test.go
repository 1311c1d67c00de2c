package gatewaytest

import (
	"fmt"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably"
	"innkeeper/transport/ably/vcdiff"
	"innkeeper/transport/ably/wire"
)

// A message becomes a delta whenever that is shorter than its payload, even if the frame grows.
func TestDeltaWheneverItIsShorter(t *testing.T) {
	delivery := func(text string) *frame.Delivery {
		return &frame.Delivery{ID: "id:0", Messages: []frame.Message{stringMessage(text)}}
	}
	for n := range 200 {
		base, next := delivery(noise()[:n]+"a"), delivery(noise()[:n]+"b")
		shorter := len(vcdiff.Encode(nil, base.Messages[0].Data, next.Messages[0].Data)) < n+1
		if isDelta := ably.WithDeltas(base, next).Messages[0].Encoding == "utf-8/vcdiff"; isDelta != shorter {
			t.Errorf("%d bytes: delta %v, shorter %v", n+1, isDelta, shorter)
		}
	}
}

func TestDeltasForSmallPayloads(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		c.attach("room", map[string]string{"delta": "vcdiff"})
		var base []byte
		for i := range 5 {
			text := fmt.Sprintf(`{"foo":"bar","count":%d,"status":"active!"}`, i) // 42 bytes
			w.deliver("room", "x", stringMessage(text))
			data, isDelta := applied(t, &c.expect(wire.ActionMessage).Messages[0], base)
			if string(data) != text || isDelta != (i > 0) {
				t.Errorf("message %d: %q, delta %v", i, data, isDelta)
			}
			base = data
		}
	})
}
