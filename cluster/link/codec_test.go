package link

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
)

// frameBytes lays a frame out as a link does.
func frameBytes(f frame) []byte {
	return append(appendFrameHeader(nil, f.typ, f.kind, len(f.payload)), f.payload...)
}

var (
	goldenHello  = hello{version: 1, clusterID: "c0ffee", from: Peer{"n1", "b1"}, addr: "10.0.0.1:7901", want: "n2"}
	goldenFrames = []frame{
		{typ: framePing},
		{typ: frameMessage, kind: 7, payload: []byte("hello")},
		{typ: frameRequest, kind: KindReserved, payload: append([]byte{1, 0, 0, 0, 0, 0, 0, 0, 0xa0, 0x0f, 0, 0}, "ask"...)},
		{typ: frameResponse, kind: statusOK, payload: append([]byte{1, 0, 0, 0, 0, 0, 0, 0}, "yes"...)},
	}
)

// TestWireIsGolden pins the bytes that nodes of all versions exchange.
func TestWireIsGolden(t *testing.T) {
	var b strings.Builder
	line := func(what string, raw []byte) { fmt.Fprintf(&b, "%s %x\n", what, raw) }
	var h bytes.Buffer
	writeHello(&h, refusedCluster, goldenHello)
	line("hello", h.Bytes())
	for _, f := range goldenFrames {
		line(fmt.Sprintf("frame-%d", f.typ), frameBytes(f))
	}
	if want, err := os.ReadFile("testdata/wire.txt"); err != nil || b.String() != string(want) {
		t.Errorf("the wire format changed (%v):\n%s", err, b.String())
	}
}

func TestWireRoundTrip(t *testing.T) {
	var buf bytes.Buffer
	writeHello(&buf, refusedNode, goldenHello)
	buf.WriteString("more")
	if r, h, err := readHello(&buf); err != nil || r != refusedNode || h != goldenHello || buf.String() != "more" {
		t.Errorf("hello: %v %+v %v, left %q", r, h, err, buf.String())
	}
	var stream []byte
	for _, f := range goldenFrames {
		stream = append(stream, frameBytes(f)...)
	}
	br := bufio.NewReader(bytes.NewReader(stream))
	for _, want := range goldenFrames {
		if f, err := readFrame(br, 100); err != nil || f.typ != want.typ || f.kind != want.kind || !bytes.Equal(f.payload, want.payload) {
			t.Errorf("frame: %+v %v, want %+v", f, err, want)
		}
	}
	if _, err := readFrame(br, 100); err != io.EOF {
		t.Errorf("at the end: %v", err)
	}
}

func TestLargestHello(t *testing.T) {
	long := strings.Repeat("x", IDMax)
	var buf bytes.Buffer
	writeHello(&buf, welcome, hello{version: 1, clusterID: long, from: Peer{long, long}, addr: long, want: long})
	if _, _, err := readHello(&buf); err != nil {
		t.Errorf("a long hello: %v", err)
	}
}

func TestBadFrames(t *testing.T) {
	for _, tc := range []struct {
		name string
		raw  []byte
	}{
		{"unknown type", []byte{0, 0, 0, 0, 9, 0}},
		{"type zero", []byte{0, 0, 0, 0, 0, 0}},
		{"too long", []byte{101, 0, 0, 0, 2, 0}},
		{"longer than memory", []byte{255, 255, 255, 255, 2, 0}},
		{"a ping with something in it", []byte{1, 0, 0, 0, 1, 0, 0}},
		{"a request without an id", []byte{11, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}},
		{"a response without an id", []byte{7, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0}},
		{"cut in the header", []byte{0, 0, 0}},
		{"cut in the payload", []byte{5, 0, 0, 0, 2, 0, 1}},
	} {
		if f, err := readFrame(bufio.NewReader(bytes.NewReader(tc.raw)), 100); err == nil || err == io.EOF {
			t.Errorf("%s: %+v, %v", tc.name, f, err)
		}
	}
}

func FuzzFrame(f *testing.F) {
	for _, g := range goldenFrames {
		f.Add(frameBytes(g))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		br := bufio.NewReader(bytes.NewReader(b))
		for {
			fr, err := readFrame(br, 1000)
			if err != nil {
				return
			}
			if len(fr.payload) > 1000+requestPrefix {
				t.Fatalf("%d bytes of payload", len(fr.payload))
			}
			raw := frameBytes(fr)
			if !bytes.HasPrefix(b, raw) {
				t.Fatalf("read %x as %x", b, raw)
			}
			b = b[len(raw):]
		}
	})
}

//fuzz:preauth
func FuzzHello(f *testing.F) {
	f.Add(appendHello(nil, goldenHello))
	f.Add(appendHello(nil, hello{version: 2, from: Peer{"n1", "b1"}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := decodeHello(b)
		if err != nil || h.version != Version {
			return
		}
		if again, err := decodeHello(appendHello(nil, h)); err != nil || again != h {
			t.Fatalf("%+v → %+v, %v", h, again, err)
		}
	})
}
