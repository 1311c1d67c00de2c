package frame

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"
)

var sampleRollup = &Rollup{Parts: []Part{{MsgSerial: 5, Bytes: 1}, {MsgSerial: 7}}, Replaced: true}

// Deliveries are stored on disk in this layout.
func TestStoredLayoutOfARollup(t *testing.T) {
	const want = "e111" + "0000000000" + "03" + "01" + "02" + "0a01" + "0400" + "04" + "0180" + "01f0"
	messages := []Message{{Kind: StringData, Data: []byte("x"), Edit: &Edit{Action: MessageAppend, Split: Split{"\x80", "\xf0"}}}}
	joined := &Delivery{Messages: messages, Rollup: sampleRollup}
	if got := hex.EncodeToString(AppendToGateway(nil, joined)); !strings.HasPrefix(got, want) {
		t.Errorf("the frame is %s, want the prefix %s", got, want)
	}
	for _, m := range []any{joined, &Delivery{Messages: messages}, &Publish{Messages: messages}} {
		encoded, decode := encodeAny(m)
		if got, err := decode(encoded); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%T decodes to %+v, %v", m, got, err)
		}
	}
}
