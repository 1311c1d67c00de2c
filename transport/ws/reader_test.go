package ws

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestFramesSplitAcrossReads(t *testing.T) {
	client, p := connectPeer(t)
	p.Start()
	replies := bufio.NewReader(client)
	for _, payload := range []string{"a short message", strings.Repeat("y", 20_000)} {
		frame := clientFrame(OpText, payload)
		for _, at := range []int{1, 3, 7, len(frame) - 1} {
			p.Received()
			client.Write(frame[:at])
			eventually(t, "the first part is read", p.Received)
			client.Write(frame[at:])
			if _, got, err := readServerFrame(replies); err != nil || string(got) != payload {
				t.Fatalf("split at %d: got %.100q, %v", at, got, err)
			}
		}
	}
	p.Stop()
	<-p.ended
}

// FuzzFrames checks that the result does not depend on how the input is split.
//
//fuzz:preauth
func FuzzFrames(f *testing.F) {
	f.Add(clientFrame(OpText, "hello"), 3)
	f.Add(append(clientFrame(OpText, "a"), clientFrame(OpPing, "p")...), 1)
	f.Add([]byte{0x01, 0x81, 0, 0, 0, 0, 'a', 0x80, 0x81, 9, 9, 9, 9, 'b'}, 2)
	f.Add([]byte{0x82, 0xff, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0}, 5)
	f.Add(clientFrame(OpClose, "\x03\xe8"), 7)
	f.Fuzz(func(t *testing.T, input []byte, chunk int) {
		whole, split := transcript(input, len(input)+1), transcript(input, 1+chunk&0xff)
		if whole != split {
			t.Errorf("in one read:\n%s\nin several:\n%s", whole, split)
		}
	})
}

func transcript(input []byte, chunk int) string {
	r := NewReader(&chunkedReader{bytes.NewReader(input), chunk})
	var b strings.Builder
	for {
		op, m, err := r.ReadMessage(nil, 1000, func(p []byte) { fmt.Fprintf(&b, "ping %x\n", p) })
		if err != nil {
			return b.String() + err.Error()
		}
		fmt.Fprintf(&b, "%d %x\n", op, m)
	}
}

type chunkedReader struct {
	r     io.Reader
	chunk int
}

func (c *chunkedReader) Read(b []byte) (int, error) { return c.r.Read(b[:min(len(b), c.chunk)]) }

func TestLimitCoversAllFragments(t *testing.T) {
	first := clientFrame(OpText, strings.Repeat("x", 600))
	first[0] &^= finalBit
	for last, tooLarge := range map[int]bool{400: false, 401: true} {
		input := append(bytes.Clone(first), clientFrame(OpContinuation, strings.Repeat("x", last))...)
		if _, _, err := NewReader(bytes.NewReader(input)).ReadMessage(nil, 1000, nil); (err == ErrTooLarge) != tooLarge {
			t.Errorf("600 and %d bytes: %v", last, err)
		}
	}
}

// TestUnmask compares with the definition in RFC 6455, section 5.3.
func TestUnmask(t *testing.T) {
	mask := [4]byte{1, 2, 3, 4}
	for n := range 30 {
		b := make([]byte, n)
		unmask(b, mask)
		for i := range b {
			if b[i] != mask[i%4] {
				t.Fatalf("%d bytes: %v", n, b)
			}
		}
	}
}

// A protocol error is answered with a close frame and an orderly shutdown, even though more input is on its way.
func TestProtocolErrorsCloseWithoutReset(t *testing.T) {
	for name, tc := range map[string]struct {
		frame  []byte
		status uint16
	}{
		"reserved bit":            {[]byte{0xc1, 0x80, 0, 0, 0, 0}, 1002},
		"not masked":              {[]byte{0x81, 1, 'x'}, 1002},
		"fragmented ping":         {[]byte{0x09, 0x80, 0, 0, 0, 0}, 1002},
		"stray continuation":      {clientFrame(OpContinuation, ""), 1002},
		"unknown opcode":          {clientFrame(3, ""), 1002},
		"long ping":               {clientFrame(OpPing, strings.Repeat("x", 200)), 1002},
		"interleaved messages":    {[]byte{0x01, 0x80, 0, 0, 0, 0, 0x81, 0x80, 0, 0, 0, 0}, 1002},
		"half a status":           {clientFrame(OpClose, "\x01"), 1002},
		"reserved status":         {clientFrame(OpClose, "\x03\xed"), 1002},
		"invalid UTF-8 in reason": {clientFrame(OpClose, "\x03\xe8\xce\xba\xed\xa0\x80"), 1007},
	} {
		t.Run(name, func(t *testing.T) {
			client, p := connectPeer(t)
			if _, err := client.Write(append(tc.frame, make([]byte, 4*readAheadBytes)...)); err != nil {
				t.Fatal(err)
			}
			p.Start()
			replies := bufio.NewReader(client)
			op, payload, err := readServerFrame(replies)
			if err != nil || op != OpClose || len(payload) < 3 || binary.BigEndian.Uint16(payload) != tc.status {
				t.Errorf("got opcode %d, %q, %v; want a close frame with status %d and a reason", op, payload, err, tc.status)
			}
			if _, err := replies.ReadByte(); err != io.EOF {
				t.Errorf("after the close frame: %v, want EOF", err)
			}
			client.Close()
			<-p.ended
		})
	}
}

func TestControlFramesAreAnswered(t *testing.T) {
	for _, closing := range []string{"", "\x03\xe8", "\x0f\xa0tschüs"} {
		client, p := connectPeer(t)
		p.Start()
		client.Write(append(clientFrame(OpPing, "p"), clientFrame(OpClose, closing)...))
		replies := bufio.NewReader(client)
		if op, payload, err := readServerFrame(replies); err != nil || op != OpPong || string(payload) != "p" {
			t.Errorf("got opcode %d, %q, %v; want the pong", op, payload, err)
		}
		if op, payload, err := readServerFrame(replies); err != nil || op != OpClose || string(payload) != closing {
			t.Errorf("got opcode %d, %q, %v; want a close frame with %q", op, payload, err, closing)
		}
		<-p.ended
	}
}

func TestLongCloseReasonIsTruncated(t *testing.T) {
	frame := AppendClose(nil, StatusNormal, strings.Repeat("é", 100))
	if len(frame) != 2+2+122 || int(frame[1]) != len(frame)-2 || !utf8.Valid(frame[4:]) {
		t.Errorf("got %q", frame)
	}
}
