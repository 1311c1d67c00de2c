package main

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
)

func TestReadable(t *testing.T) {
	text := rand.Text()
	masked := func(b []byte) []byte { // as in a WebSocket frame of a client
		mask := []byte(rand.Text())
		out := bytes.Clone(b)
		for i := range out {
			out[i] ^= mask[i%4]
		}
		return out
	}
	shown := map[string][]byte{
		"alone": []byte(text),
		"HEX":   fmt.Appendf(nil, "%X", text),
		"hex":   []byte(hex.EncodeToString([]byte("some" + text + "thing"))),
	}
	for _, kind := range []frame.DataKind{frame.StringData, frame.BinaryData} {
		for _, f := range []wire.Format{wire.JSON, wire.MsgPack} {
			shown[fmt.Sprint("a message, ", f, kind)] = wire.AppendPublish(nil, f, "c", 1, nil, frame.Message{Kind: kind, Data: []byte("<" + text + ">")})
		}
	}
	for before := range 3 {
		for behind := range 3 {
			b := slices.Concat([]byte("abc")[:before], []byte(text), []byte("xyz")[:behind])
			shown[fmt.Sprintf("base64, %d before, %d behind", before, behind)] = []byte(base64.StdEncoding.EncodeToString(b))
		}
	}
	for name, b := range shown {
		for _, way := range [][]byte{b, masked(b), slices.Concat([]byte("GET /?key="), b, []byte("&v=6"))} {
			if !readable(text, unmask(way)) {
				t.Errorf("%s: not found in %q", name, way)
			}
		}
	}
	if readable(text, unmask([]byte(rand.Text()+text[:len(text)-1]))) || readable(text, unmask(nil)) {
		t.Error("found where it is not")
	}
}

// packet is one of tcpdump, on the interface "any".
func packet(protocol byte, from, to uint16, number uint32, data string) []byte {
	body := binary.BigEndian.AppendUint16(nil, from)
	body = binary.BigEndian.AppendUint16(body, to)
	if protocol == 6 {
		body = binary.BigEndian.AppendUint32(body, number)
		body = append(body, 0, 0, 0, 0, 8<<4, 0, 0, 0, 0, 0, 0, 0)
		body = append(body, make([]byte, 12)...) // options
	} else {
		body = append(body, 0, 0, 0, 0)
	}
	body = append(body, data...)
	ip := append([]byte{4<<4 | 5, 0}, binary.BigEndian.AppendUint16(nil, uint16(20+len(body)))...)
	ip = append(ip, 0, 0, 0, 0, 64, protocol, 0, 0, 10, 0, 0, 1, 10, 0, 0, 2)
	all := slices.Concat(make([]byte, 20), ip, body, []byte("padding"))
	size := binary.LittleEndian.AppendUint32(nil, uint32(len(all)))
	return slices.Concat(make([]byte, 8), size, size, all)
}

func TestReadCapture(t *testing.T) {
	head := binary.LittleEndian.AppendUint32(nil, 0xa1b2c3d4)
	head = binary.LittleEndian.AppendUint32(append(head, make([]byte, 16)...), 276)
	const wraps = 1<<32 - 3
	file := slices.Concat(head,
		packet(6, 40000, 8080, wraps, "hello "), packet(6, 40000, 8080, wraps, "hello "), // forwarded
		packet(6, 40000, 8080, 6, "ld"), packet(6, 40000, 8080, 3, "wor"), packet(6, 40000, 8080, 3, "worl"), // late, and repeated with more
		packet(6, 8080, 40000, 7, "answer"), packet(17, 7910, 7910, 0, "gossip"),
	)
	got, err := readCapture(file)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, s := range got {
		all = append(all, fmt.Sprint(s.port, " ", string(s.data)))
	}
	slices.Sort(all)
	if want := []string{"7910 gossip", "8080 answer", "8080 hello world"}; !slices.Equal(all, want) {
		t.Errorf("got %q, want %q", all, want)
	}
	for name, bad := range map[string][]byte{"cut off": file[:len(file)-1], "no capture": []byte("x"), "other link": append(slices.Clone(file[:20]), 1, 0, 0, 0)} {
		if _, err := readCapture(bad); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// A search that finds nothing in the open cluster fails, and so does a text that is readable in the closed one.
func TestCompareCaptures(t *testing.T) {
	text := rand.Text()
	record := func(texts ...string) *capture {
		c := &capture{plants: []planted{{"message", text, []string{"clients"}}}}
		for _, w := range captureWays {
			c.sent = append(c.sent, sent{w.port, []byte("something")})
		}
		for _, s := range texts {
			c.sent = append(c.sent, sent{8080, []byte(s)})
		}
		return c
	}
	for _, c := range []struct {
		closed, open *capture
		wrong        int
	}{{record(), record(text), 0}, {record(text), record(text), 1}, {record(), record(), 1}, {&capture{}, record(text), len(captureWays)}} {
		if table, wrong := compareCaptures(c.closed, c.open); len(wrong) != c.wrong {
			t.Errorf("got %q, want %d faults\n%s", wrong, c.wrong, table)
		}
	}
}
