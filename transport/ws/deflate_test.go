package ws

import (
	"bufio"
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// These tests use the standard library's DEFLATE as the peer; the package itself uses another implementation.

func deflated(content []byte) string {
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, flate.BestSpeed)
	w.Write(content)
	w.Flush()
	return strings.TrimSuffix(b.String(), syncMarker)
}

func inflated(payload []byte) ([]byte, error) {
	return io.ReadAll(flate.NewReader(strings.NewReader(string(payload) + streamEnd)))
}

// inflatedStreams continues after a final block, where the library stops but a message may go on (RFC 7692, section 7.2.1).
func inflatedStreams(payload []byte) (content []byte, err error) {
	src := strings.NewReader(string(payload) + streamEnd)
	for {
		more, err := io.ReadAll(flate.NewReaderDict(src, content))
		if content = append(content, more...); err != nil || src.Len() <= len(streamEnd)+1 { // one byte may be padding
			return content, err
		}
	}
}

func compressedFrame(op Opcode, payload string) []byte {
	b := clientFrame(op, payload)
	b[0] |= compressedBit
	return b
}

func notFinal(frame []byte) []byte {
	frame[0] &^= finalBit
	return frame
}

func deflateReader(src io.Reader) *Reader {
	r := NewReader(src)
	r.in.deflate = true
	return r
}

func noise(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

const deflatedHello = "\xf2\x48\xcd\xc9\xc9\x07\x00"

func TestCompressedMessages(t *testing.T) {
	for name, input := range map[string][]byte{ // the payloads are those of RFC 7692, section 7.2.3
		"one block":      compressedFrame(OpText, deflatedHello),
		"stored block":   compressedFrame(OpText, "\x00\x05\x00\xfa\xffHello\x00"),
		"final block":    compressedFrame(OpText, "\xf3\x48\xcd\xc9\xc9\x07\x00\x00"),
		"two blocks":     compressedFrame(OpText, "\xf2\x48\x05\x00\x00\x00\xff\xff\xca\xc9\xc9\x07\x00"),
		"not compressed": clientFrame(OpText, "Hello"),
		"fragments":      slices.Concat(notFinal(compressedFrame(OpText, deflatedHello[:3])), clientFrame(OpPong, ""), clientFrame(OpContinuation, deflatedHello[3:])),
	} {
		if op, got, err := deflateReader(bytes.NewReader(input)).ReadMessage([]byte(">"), 5, nil); op != OpText || string(got) != ">Hello" || err != nil {
			t.Errorf("%s: got opcode %d, %q, %v", name, op, got, err)
		}
	}
	for _, empty := range []string{"", "\x00"} {
		if _, got, err := deflateReader(bytes.NewReader(compressedFrame(OpText, empty))).ReadMessage(nil, 5, nil); len(got) > 0 || err != nil {
			t.Errorf("payload %q: got %q, %v", empty, got, err)
		}
	}
}

const finalHello = "\xf3\x48\xcd\xc9\xc9\x07\x00"

func TestBlocksAfterAFinalBlock(t *testing.T) {
	for name, payload := range map[string]string{
		"another block":         finalHello + deflatedHello,
		"another final block":   finalHello + finalHello + "\x00",
		"empty final blocks":    "\x03\x00" + finalHello + "\x03\x00" + deflatedHello,
		"a reference across it": finalHello + "\xf2\x00\x11\x00\x00",
	} {
		if _, got, err := deflateReader(bytes.NewReader(compressedFrame(OpText, payload))).ReadMessage(nil, 10, nil); string(got) != "HelloHello" || err != nil {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		if _, _, err := deflateReader(bytes.NewReader(compressedFrame(OpText, payload))).ReadMessage(nil, 9, nil); err != ErrExpandsTooMuch {
			t.Errorf("%s, above the limit: got %v", name, err)
		}
	}
}

func TestInvalidCompressedMessages(t *testing.T) {
	for name, tc := range map[string]struct {
		input  []byte
		status uint16
	}{
		"compressed ping":             {compressedFrame(OpPing, ""), 1002},
		"compressed continuation":     {append(notFinal(compressedFrame(OpText, "")), compressedFrame(OpContinuation, deflatedHello)...), 1002},
		"another reserved bit":        {[]byte{0xe1, 0x80, 0, 0, 0, 0}, 1002},
		"invalid block type":          {compressedFrame(OpText, "\x06"), 1007},
		"truncated":                   {compressedFrame(OpText, "\x00\x50\x00\xaf\xffHello"), 1007},
		"garbage after a final block": {compressedFrame(OpText, finalHello+"\x06\x06"), 1007},
		"too many final blocks":       {compressedFrame(OpText, strings.Repeat("\x03\x00", maxFinalBlocks+1)+deflatedHello), 1007},
		// A pooled decompressor must not reveal the previous message, which may be another client's.
		"context takeover": {append(compressedFrame(OpText, deflatedHello), compressedFrame(OpText, "\xf2\x00\x11\x00\x00")...), 1007},
	} {
		r := deflateReader(bytes.NewReader(tc.input))
		var err error
		for err == nil {
			_, _, err = r.ReadMessage(nil, 4096, nil)
		}
		if violation, ok := errors.AsType[*ProtocolError](err); !ok || violation.Status != tc.status {
			t.Errorf("%s: got %v, want status %d", name, err, tc.status)
		}
	}
}

func TestDecompressedSizeIsLimited(t *testing.T) {
	for name, tc := range map[string]struct {
		content []byte
		limit   sizeLimit
		want    error
	}{
		"at the limit":                  {make([]byte, 50_000), sizeLimit{message: 50_000}, nil},
		"one byte more":                 {make([]byte, 50_001), sizeLimit{message: 50_000}, ErrExpandsTooMuch},
		"incompressible, at the limit":  {noise(50_000), sizeLimit{message: 50_000}, nil},
		"incompressible, far above":     {noise(60_000), sizeLimit{message: 50_000}, ErrTooLarge},
		"a bomb":                        {make([]byte, 16<<20), sizeLimit{message: 50_000}, ErrExpandsTooMuch},
		"two limits, within both":       {make([]byte, 50_000), sizeLimit{1000, 50_000}, nil},
		"two limits, content too large": {make([]byte, 50_001), sizeLimit{1000, 50_000}, ErrExpandsTooMuch},
		"two limits, frame too large":   {noise(1001), sizeLimit{1000, 50_000}, ErrTooLarge},
	} {
		r := deflateReader(bytes.NewReader(compressedFrame(OpBinary, deflated(tc.content))))
		first, _ := r.nextDataFrame(false, nil)
		got, err := r.readMessage(nil, first, tc.limit, nil, nil)
		if err != tc.want || err == nil && !bytes.Equal(got, tc.content) || cap(got) > 250_000 {
			t.Errorf("%s: got %d bytes in a buffer of %d, %v; want %v", name, len(got), cap(got), err, tc.want)
		}
	}
}

// FuzzCompressedFrames checks that the limit holds, and that the result does not depend on how the input is split.
//
//fuzz:preauth
func FuzzCompressedFrames(f *testing.F) {
	f.Add(append(compressedFrame(OpText, deflatedHello), clientFrame(OpBinary, "x")...), 3)
	f.Add([]byte("\x41\x83\x00\x00\x00\x00\xf2\x48\xcd\x89\x80\x00\x00\x00\x00\x80\x84\x00\x00\x00\x00\xc9\xc9\x07\x00"), 1)
	f.Add(compressedFrame(OpBinary, deflated(make([]byte, 1001))), 5)
	f.Fuzz(func(t *testing.T, input []byte, chunk int) {
		read := func(chunk int) (events string) {
			r := deflateReader(&chunkedReader{bytes.NewReader(input), chunk})
			for {
				op, message, err := r.ReadMessage(nil, 1000, func(p []byte) { events += fmt.Sprintf("ping %x\n", p) })
				if err != nil {
					return events + err.Error()
				}
				if len(message) > 1000 {
					t.Fatalf("a message has %d bytes", len(message))
				}
				events += fmt.Sprintf("%d %x\n", op, message)
			}
		}
		if whole, split := read(len(input)+1), read(1+chunk&0xff); whole != split {
			t.Errorf("in one read:\n%s\nin several:\n%s", whole, split)
		}
	})
}

// FuzzInflateMatchesLibrary checks that an accepted payload means the same to the standard library.
func FuzzInflateMatchesLibrary(f *testing.F) {
	f.Add([]byte(deflatedHello))
	f.Add([]byte("\xf3\x48\xcd\xc9\xc9\x07\x00\x00"))
	f.Add([]byte(deflated(sampleJSON(600))))
	f.Add([]byte("c\x00Dc\x00D")) // two final blocks
	f.Fuzz(func(t *testing.T, payload []byte) {
		got, err := inflate(bytes.Clone(payload), 0, 10_000)
		if err != nil || len(payload) == 0 {
			return
		}
		if want, err := inflatedStreams(payload); err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %x; the library has %x, %v", got, want, err)
		}
	})
}

// FuzzCompress checks that a peer gets each line back as one message, and that no frame grows.
func FuzzCompress(f *testing.F) {
	f.Add(slices.Concat(sampleJSON(300), []byte("\nshort\n"), noise(400), []byte("\n"), sampleJSON(70_000)), 1, uint8(100))
	f.Add([]byte("a"), -7, uint8(0))
	f.Add(make([]byte, 200), 12, uint8(200))
	f.Fuzz(func(t *testing.T, lines []byte, level int, minSize uint8) {
		var b Batch
		plain := b.FrameLines(append(b.Buffer(), lines...), Binary)
		original := bytes.Clone(plain)
		frames := Compression{Enabled: true, Level: level, MinSize: int(minSize)}.Compress(plain)
		if len(frames) > len(plain) || !bytes.Equal(plain, original) {
			t.Fatalf("%d bytes became %d, or the input was modified", len(plain), len(frames))
		}
		r := bufio.NewReader(bytes.NewReader(frames))
		for line := range bytes.SplitSeq(lines, []byte("\n")) {
			if len(line) == 0 {
				continue
			}
			op, got, compressed, err := readServerMessage(r)
			if err != nil || op != OpBinary || !bytes.Equal(got, line) || compressed && len(line) < int(minSize) {
				t.Fatalf("got opcode %d, %.50q, compressed %v, %v; want %.50q", op, got, compressed, err, line)
			}
		}
		if _, err := r.ReadByte(); err != io.EOF {
			t.Error("bytes follow the last frame")
		}
	})
}

func readServerMessage(r *bufio.Reader) (op Opcode, content []byte, compressed bool, err error) {
	first, err := r.Peek(1)
	if err != nil {
		return 0, nil, false, err
	}
	compressed = first[0]&compressedBit != 0
	if op, content, err = readServerFrame(r); err == nil && compressed {
		content, err = inflated(content)
	}
	return op, content, compressed, err
}

func TestCompressShrinksJSON(t *testing.T) {
	var b Batch
	plain := b.Frame(append(b.Buffer(), sampleJSON(4000)...), Text)
	for level := 1; level <= 9; level++ {
		if got := (Compression{Enabled: true, Level: level}).Compress(plain); len(got) > len(plain)/2 {
			t.Errorf("level %d: %d bytes became %d", level, len(plain), len(got))
		}
	}
	if got := (Compression{}).Compress(plain); &got[0] != &plain[0] {
		t.Error("a frame was copied although compression is off")
	}
}

// sampleJSON returns n bytes of records with random values.
func sampleJSON(n int) (b []byte) {
	for random := rand.New(rand.NewPCG(1, 2)); len(b) < n; {
		b = fmt.Appendf(b, `{"id":"%08x","status":"%s","price":%.2f,"updatedAt":%d},`, random.Uint32(),
			[]string{"open", "filled", "cancelled"}[random.IntN(3)], random.Float64()*1000, 1790000000000+random.Int64N(1e6))
	}
	return b[:n]
}

func BenchmarkCompress(b *testing.B) {
	for _, size := range []int{300, 1000, 10_000} {
		for _, level := range []int{1, 6, 9} {
			b.Run(fmt.Sprintf("%d bytes, level %d", size, level), func(b *testing.B) {
				var batch Batch
				plain := batch.Frame(append(batch.Buffer(), sampleJSON(size)...), Text)
				var frame []byte
				for b.Loop() {
					frame = Compression{Enabled: true, Level: level}.Compress(plain)
				}
				b.ReportMetric(100*float64(len(frame))/float64(len(plain)), "%size")
			})
		}
	}
}
