package ably

import (
	"testing"

	"innkeeper/transport/ably/wire"
)

func TestMsgSerialsThatAreTrusted(t *testing.T) {
	type step struct {
		msgSerial int64 // -1 if omitted
		frame     string
		usable    bool
	}
	for name, tc := range map[string]struct {
		sdk, resumed bool
		steps        []step
	}{
		"only the first frame implies 0":      {false, false, []step{{-1, "a", true}, {-1, "b", false}, {1, "c", true}}},
		"an implied 0 counts as used":         {false, false, []step{{-1, "a", true}, {0, "b", false}}},
		"no implied 0 after a resume":         {false, true, []step{{-1, "a", false}}},
		"except for SDKs":                     {true, true, []step{{-1, "a", true}, {-1, "b", false}}},
		"a retransmission":                    {false, false, []step{{0, "a", true}, {1, "b", true}, {0, "a", true}}},
		"no retransmissions after a reuse":    {false, false, []step{{0, "a", true}, {0, "b", false}, {0, "a", false}, {1, "c", false}}},
		"older frames follow after a resume":  {false, true, []step{{3, "d", true}, {1, "b", true}, {1, "x", false}}},
		"SDKs may encode a frame differently": {true, true, []step{{3, "ab", true}, {3, "ba", true}}},
	} {
		s := serials{sdk: tc.sdk}
		for i, step := range tc.steps {
			pm := &wire.ProtocolMessage{MsgSerial: max(step.msgSerial, 0), HasMsgSerial: step.msgSerial >= 0, Messages: []wire.Message{{Data: []byte(step.frame)}}}
			if usable, sequenced := s.check(pm, tc.resumed); usable != step.usable || sequenced != (usable && pm.HasMsgSerial) {
				t.Errorf("%s, frame %d: usable %v, sequenced %v", name, i, usable, sequenced)
			}
		}
	}
}

func TestFingerprint(t *testing.T) {
	of := func(frame string) uint64 {
		pm, err := wire.Decode(wire.JSON, []byte(frame))
		if err != nil {
			t.Fatal(err)
		}
		return fingerprint(pm)
	}
	original := of(`{"action":15,"channel":"c","messages":[{"name":"a","data":"b"}]}`)
	if of(`{"messages":[{"data":"b", "name":"a"}],"channel":"c","action":15}`) != original {
		t.Error("the order of fields matters")
	}
	for _, other := range []string{
		`{"action":15,"channel":"c","messages":[{"name":"b","data":"a"}]}`,
		`{"action":15,"channel":"d","messages":[{"name":"a","data":"b"}]}`,
		`{"action":15,"channel":"c","messages":[{"name":"a","data":"b"},{"name":"a","data":"b"}]}`,
		`{"action":15,"channel":"c","messages":[{"name":"a","data":"b","extras":{"headers":{"n":1}}}]}`,
		`{"action":14,"channel":"c","presence":[{"name":"a","data":"b"}]}`,
	} {
		if of(other) == original {
			t.Errorf("%s counts as a retransmission", other)
		}
	}
}
