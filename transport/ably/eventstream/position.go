package eventstream

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"strconv"
	"strings"

	"innkeeper/transport/internal/opaque"
)

// stamp is the position of a channelSerial as a number: milliseconds × 1000 + count. 0 stands for none.
type stamp uint64

// parseStamp reads a channelSerial, <14 digits>-<3 digits>@<series>.
func parseStamp(serial string) stamp {
	at, _, _ := strings.Cut(serial, "@")
	ms, count, _ := strings.Cut(at, "-")
	if len(ms) != 14 || len(count) != 3 {
		return 0
	}
	n, err := strconv.ParseUint(ms+count, 10, 64)
	if err != nil {
		return 0
	}
	return stamp(n)
}

// serial is the part of the channelSerial that says where to resume.
func (s stamp) serial() string {
	if s == 0 {
		return ""
	}
	return fmt.Sprintf("%014d-%03d", s/1000, s%1000)
}

// place is a position in one channel.
type place struct {
	tag uint32 // of the channel
	at  stamp  // everything up to here was sent
}

// tag tells the channels of a stream apart. Channels with the same tag are told apart by their order.
func tag(channel string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(channel))
	return h.Sum32()
}

// partial says that some messages of a publish behind a place were sent.
type partial struct {
	channel int // index of the place
	at      stamp
	sent    int
}

// position is where a stream is in its channels. As text it is the connection's key, a dot, and in base64 a version, the
// places (4 bytes tag, 8 bytes stamp) and, in version 2, the partial at the end.
type position struct {
	key    string
	places []place
	part   partial
}

const (
	wholePublishes = 1
	partOfPublish  = 2
	placeBytes     = 12
)

func (p *position) String() string {
	b := make([]byte, 1, 1+placeBytes*(len(p.places)+1))
	b[0] = wholePublishes
	for _, one := range p.places {
		b = binary.BigEndian.AppendUint32(b, one.tag)
		b = binary.BigEndian.AppendUint64(b, uint64(one.at))
	}
	if p.part.sent > 0 {
		b[0] = partOfPublish
		b = binary.BigEndian.AppendUint16(b, uint16(p.part.channel))
		b = binary.BigEndian.AppendUint64(b, uint64(p.part.at))
		b = binary.BigEndian.AppendUint16(b, uint16(p.part.sent))
	}
	return p.key + "." + opaque.Text(b)
}

// parsePosition reads the id of an event. ok is false for other text.
func parsePosition(text string) (p position, ok bool) {
	dot := strings.LastIndexByte(text, '.')
	if dot < 0 {
		return p, false
	}
	b, ok := opaque.Bytes(text[dot+1:])
	if !ok || len(b) < 1 || (len(b)-1)%placeBytes != 0 || b[0] != wholePublishes && b[0] != partOfPublish {
		return p, false
	}
	p.key = text[:dot]
	version, b := b[0], b[1:]
	if version == partOfPublish {
		if len(b) < placeBytes {
			return position{}, false
		}
		last := b[len(b)-placeBytes:]
		b = b[:len(b)-placeBytes]
		p.part = partial{int(binary.BigEndian.Uint16(last)), stamp(binary.BigEndian.Uint64(last[2:])), int(binary.BigEndian.Uint16(last[10:]))}
		if p.part.sent == 0 || p.part.channel >= len(b)/placeBytes {
			return position{}, false
		}
	}
	for ; len(b) > 0; b = b[placeBytes:] {
		p.places = append(p.places, place{binary.BigEndian.Uint32(b), stamp(binary.BigEndian.Uint64(b[4:]))})
	}
	return p, true
}

// byTag returns the indexes of the places of each tag, in order.
func (p *position) byTag() map[uint32][]int {
	places := make(map[uint32][]int, len(p.places))
	for i, one := range p.places {
		places[one.tag] = append(places[one.tag], i)
	}
	return places
}
