package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/process"
)

// wiretap is tcpdump on all interfaces of this network namespace.
type wiretap struct {
	file string
	run  *process.Process
}

// listen starts a capture in a file and returns when it has begun.
func listen(ctx context.Context, file string) (*wiretap, error) {
	// By default tcpdump becomes another user, who cannot write here, and leaves what is in its buffer when it ends. Each packet takes room for
	// the longest (-s) in the buffer (-B, in KB): no packet here is longer than 64 KB and its headers.
	run, err := process.Start(file+".log", "tcpdump", "-i", "any", "-n", "-U", "--immediate-mode", "-s", "66000", "-B", "131072", "-Z", "root", "-w", file)
	if err != nil {
		return nil, err
	}
	w := &wiretap{file, run}
	for {
		if text, _ := os.ReadFile(run.Log); bytes.Contains(text, []byte("listening on")) {
			return w, nil
		}
		select {
		case <-run.Exited():
			return nil, run.Alive()
		case <-ctx.Done():
			w.run.Stop()
			return nil, ctx.Err()
		case <-time.After(10 * time.Millisecond): // another process has no other way to tell
		}
	}
}

var errGaps = errors.New("this machine was too busy for tcpdump, which missed packets")

var droppedPackets = regexp.MustCompile(`(?m)^([1-9]\d*) packets? dropped by kernel`)

// end stops the capture and returns what was sent. A capture with holes is an error.
func (w *wiretap) end() ([]sent, error) {
	w.run.Signal(syscall.SIGINT)
	w.run.Stop()
	said, err := os.ReadFile(w.run.Log)
	if err != nil {
		return nil, err
	}
	if lost := droppedPackets.FindSubmatch(said); lost != nil {
		return nil, fmt.Errorf("%w: %s", errGaps, lost[1])
	}
	packets, err := os.ReadFile(w.file)
	if err != nil {
		return nil, err
	}
	return readCapture(packets)
}

// sent is what went one way on a TCP connection, or in one datagram.
type sent struct {
	port uint16 // the lower of the two, which is the server's: clients have theirs from 32768 up
	data []byte
}

// flow is one direction of a TCP connection, or all datagrams between two sockets.
type flow struct {
	source, target [4]byte
	from, to       uint16
}

type segment struct {
	at   int32 // of its first byte, from that of the first segment seen
	data []byte
}

// readCapture takes the contents of IPv4 packets out of a file of tcpdump. Segments of TCP are joined in their order; a packet that
// was forwarded is in the file twice.
func readCapture(file []byte) (all []sent, err error) {
	const header, record = 24, 16
	if len(file) < header || binary.LittleEndian.Uint32(file) != 0xa1b2c3d4 {
		return nil, errors.New("the capture is not in the format of pcap, with microseconds and the least byte first")
	}
	link := binary.LittleEndian.Uint32(file[20:])
	skip, ok := map[uint32]int{113: 16, 276: 20}[link] // LINUX_SLL and LINUX_SLL2, of the interface "any"
	if !ok {
		return nil, fmt.Errorf("the capture has link type %d; it must be 113 or 276", link)
	}
	streams, first := map[flow][]segment{}, map[flow]uint32{}
	for rest := file[header:]; len(rest) >= record; {
		size, whole := binary.LittleEndian.Uint32(rest[8:]), binary.LittleEndian.Uint32(rest[12:])
		if size != whole || int(size) > len(rest)-record {
			return nil, fmt.Errorf("the capture has %d of the %d bytes of a packet", min(int(size), len(rest)-record), whole)
		}
		packet := rest[record : record+size]
		rest = rest[record+size:]
		if len(packet) < skip+20 || packet[skip]>>4 != 4 {
			continue // ARP, IPv6 for neighbours
		}
		ip := packet[skip:]
		ip = ip[:min(len(ip), int(binary.BigEndian.Uint16(ip[2:])))]
		body := ip[min(len(ip), int(ip[0]&15)*4):]
		if len(body) < 8 {
			continue
		}
		f := flow{[4]byte(ip[12:16]), [4]byte(ip[16:20]), binary.BigEndian.Uint16(body), binary.BigEndian.Uint16(body[2:])}
		switch protocol := ip[9]; {
		case protocol == syscall.IPPROTO_UDP:
			all = append(all, sent{min(f.from, f.to), body[8:]})
		case protocol == syscall.IPPROTO_TCP && len(body) >= 20:
			data := body[min(len(body), int(body[12]>>4)*4):]
			if len(data) == 0 {
				continue
			}
			number := binary.BigEndian.Uint32(body[4:])
			if _, ok := first[f]; !ok {
				first[f] = number
			}
			streams[f] = append(streams[f], segment{int32(number - first[f]), data})
		}
	}
	for f, segments := range streams {
		all = append(all, sent{min(f.from, f.to), join(segments)})
	}
	return all, nil
}

// join puts segments in order and leaves out what came again.
func join(segments []segment) (stream []byte) {
	slices.SortStableFunc(segments, func(a, b segment) int { return int(a.at) - int(b.at) })
	next := segments[0].at
	for _, s := range segments {
		if again := int(next - s.at); again < len(s.data) {
			stream = append(stream, s.data[max(0, again):]...)
			next = s.at + int32(len(s.data))
		}
	}
	return stream
}

// readable tells whether somebody who reads these bytes finds a text of letters and digits. JSON and msgpack write such a text as it is;
// it may also be in base64 with anything around it, in hexadecimal digits, and in a WebSocket frame of a client.
func readable(text string, in unmasked) bool {
	forms := []string{text, hex.EncodeToString([]byte(text)), strings.ToUpper(hex.EncodeToString([]byte(text)))}
	for before, shared := range []int{0, 2, 3} { // digits that also depend on the bytes before
		form := base64.RawStdEncoding.EncodeToString(append(make([]byte, before), text...))
		if (before+len(text))%3 != 0 {
			form = form[:len(form)-1] // depends on those behind
		}
		forms = append(forms, form[shared:])
	}
	return slices.ContainsFunc(forms, func(form string) bool { return bytes.Contains(in, unmask([]byte(form))) })
}

// unmasked is each byte combined (XOR) with the fourth one after it. Clients mask WebSocket frames with four random bytes again and
// again, which vanish here; so a text is found with any mask, and without one.
type unmasked []byte

func unmask(b []byte) unmasked {
	if len(b) < 4 {
		return nil
	}
	out := make(unmasked, len(b)-4)
	for i := range out {
		out[i] = b[i] ^ b[i+4]
	}
	return out
}
