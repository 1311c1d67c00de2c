package multicast

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"
)

func encode(m any) []byte {
	switch m := m.(type) {
	case direct:
		return append(m.append(nil), m.payload...)
	case forward:
		return append(m.append(nil), m.payload...)
	}
	return m.(interface{ append([]byte) []byte }).append(nil)
}

// golden has the layouts that nodes of different versions must agree on.
var golden = map[string]any{
	"010700000000000000":                 open{7},
	"02ac026869":                         direct{300, []byte("hi")},
	"0307000000000000000509":             ack{7, 5, 9},
	"040902016e01620700000000000000":     probe{9, []binding{{2, Peer{"n", "b"}, 7}}},
	"05020501" + "0108ac02" + "68656c6f": forward{[]byte{5, 1}, []jump{{8, 300}}, []byte("helo")},
}

func TestGoldenFrames(t *testing.T) {
	for text, m := range golden {
		frame := encode(m)
		if got := hex.EncodeToString(frame); got != text {
			t.Errorf("%+v is encoded as %s, want %s", m, got, text)
		}
		if got, err := decode(frame); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%s is decoded as %+v, %v; want %+v", text, got, err, m)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, m := range golden {
		f.Add(encode(m))
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		m, err := decode(frame)
		if err != nil {
			return
		}
		if again, err := decode(encode(m)); err != nil || !reflect.DeepEqual(again, m) {
			t.Errorf("%+v comes back as %+v, %v", m, again, err)
		}
	})
}

func FuzzReadRecord(f *testing.F) {
	f.Add([]byte("\x07\x00\x00\x00\x00\x00\x00\x00\x09\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00hi"))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := readRecord(bufio.NewReader(bytes.NewReader(data)))
		if err != nil {
			return
		}
		var again bytes.Buffer
		w := bufio.NewWriter(&again)
		r.writeTo(w)
		if w.Flush(); !bytes.HasPrefix(data, again.Bytes()) {
			t.Errorf("%x is written as %x", data, again.Bytes())
		}
	})
}
