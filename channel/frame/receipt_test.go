package frame

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"
)

var sampleReceipt = &Receipt{Group: "g", Role: RoleClose, After: "a", Question: "q", Attempts: 2, Draft: "d", Fence: 9, Origin: "o"}

// receiptFrames join level3Frames in the tests of encoding and fuzzing.
func receiptFrames() []any {
	edit := []Message{{Name: "n", Kind: StringData, Data: []byte("x"), Edit: &Edit{Action: MessageUpdate, Serial: "d"}}}
	return []any{
		&Delivery{Serial: "s", Receipt: sampleReceipt},
		&Delivery{Serial: "s", Messages: edit, Offset: 1, Epoch: "e", Mark: &Mark{Top: 1}, Receipt: sampleReceipt},
		&Publish{Receipt: sampleReceipt},
		&Publish{Messages: edit, Fence: 9, Receipt: sampleReceipt},
		&History{After: "s", ReceiptOf: "g"},
		&History{Backwards: true, Losses: true},
	}
}

// Deliveries are stored on disk in this layout.
func TestStoredLayoutOfAReceipt(t *testing.T) {
	const want = "e113" + "0100000000" + "01" + "0167" + "03" + "0161" + "0171" + "02" + "0164" + "09" + "016f"
	encoded, decode := encodeAny(receiptFrames()[0])
	if got := hex.EncodeToString(encoded); !strings.HasPrefix(got, want) {
		t.Errorf("the frame is %s, want the prefix %s", got, want)
	}
	if got, _ := StoredReceipt(encoded); !reflect.DeepEqual(got, sampleReceipt) {
		t.Errorf("the stored receipt is %+v", got)
	}
	encoded[7] = 99
	if _, err := decode(encoded); err == nil {
		t.Error("a frame with an unknown tag decodes")
	}
}

// Erasures must find the origins that earlier versions have stored. The digest is the start of SHA-256.
func TestStoredFormOfAnOrigin(t *testing.T) {
	if got := (&Delivery{TimeMs: 17}).OriginOf(&Message{ClientID: "abc"}); got != "17:ungWv48Bz-pBQUDeXa4i" {
		t.Errorf("the origin is %q", got)
	}
}
