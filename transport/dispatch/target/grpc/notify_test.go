package grpc

import "testing"

func TestNotifyAccepted(t *testing.T) {
	for name, b := range map[string][]byte{
		"empty": nil, "result": {0x0a, 0x00}, "unknown field": {0x98, 0x06, 0x01},
	} {
		if err := notifyAccepted(b); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, b := range map[string][]byte{
		"error": {0x12, 0x04, 0x08, 0x03, 0x18, 0x01}, "empty error": {0x12, 0x00}, "cut short": {0x12, 0x05, 0x12, 0x03},
		"garbage": []byte("not protobuf"), "error of another type": {0x10, 0x01}, "inner garbage": {0x12, 0x02, 0x0a, 0x05},
	} {
		if notifyAccepted(b) == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func FuzzNotifyAccepted(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte{0x12, 0x05, 0x12, 0x03, 'a', 'b', 'c'})
	f.Add([]byte{0x0a, 0x00})
	f.Fuzz(func(_ *testing.T, b []byte) { notifyAccepted(b) })
}
