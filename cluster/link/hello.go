package link

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"

	"innkeeper/cluster/secure"
)

// Version is the version of everything nodes say to each other. Nodes of different versions do not talk.
const Version = 1

// IDMax bounds the IDs and addresses in a hello.
const IDMax = 100

// helloMax bounds a hello on the wire.
const helloMax = 1024

// hello is what both ends of a link say first.
type hello struct {
	version   byte
	clusterID string // "" until the node belongs to a cluster
	from      Peer
	addr      string // where the speaker's links are reached
	want      string // dialer only: the node it means to reach
}

// refusal says why an end does not want the link. The zero value is none.
type refusal byte

const (
	welcome refusal = iota
	refusedVersion
	refusedCluster
	refusedNode      // the dialer means another node
	refusedDuplicate // the dialer's node id is taken: by this node, or by a boot that is alive and linked
	refusedClosed    // not started, or stopping
	refusedLevel     // the cluster uses what the dialer does not know; want names a version that does. Only for dialers that tell a level
	refusedSecret    // the dialer speaks plain text, see RefusePlain
)

func (r refusal) String() string {
	switch r {
	case welcome:
		return "welcome"
	case refusedVersion:
		return "another protocol version"
	case refusedCluster:
		return "another cluster id"
	case refusedNode:
		return "another node lives at this address"
	case refusedDuplicate:
		return "the node id is in use by another live process"
	case refusedClosed:
		return "not ready for links"
	case refusedLevel:
		return "this version is below the cluster's feature level"
	case refusedSecret:
		return secure.Required
	}
	return "unknown refusal"
}

// level is that of the log line about a refusal. Nodes that move look for each other at addresses that were exchanged.
func (r refusal) level() slog.Level {
	if r == refusedNode {
		return slog.LevelInfo
	}
	return slog.LevelWarn
}

// RefusedError is why a peer, or this node, refused a link.
type RefusedError struct {
	Reason string
	Mine   bool // this node refused it
}

func (e *RefusedError) Error() string {
	if e.Mine {
		return "cluster: link refused: " + e.Reason
	}
	return "cluster: peer refused the link: " + e.Reason
}

// judge says whether a node that says h of itself may link with one that says me.
func (me hello) judge(h hello) refusal {
	switch {
	case h.version != me.version:
		return refusedVersion
	case h.clusterID != "" && me.clusterID != "" && h.clusterID != me.clusterID:
		return refusedCluster
	case h.from.Node == me.from.Node:
		return refusedDuplicate
	case h.want != "" && h.want != me.from.Node, me.want != "" && me.want != h.from.Node:
		return refusedNode
	}
	return welcome
}

func appendHello(dst []byte, h hello) []byte {
	dst = append(dst, h.version)
	dst = appendString(dst, h.clusterID)
	dst = appendString(appendString(dst, h.from.Node), h.from.Boot)
	dst = appendString(dst, h.addr)
	return appendString(dst, h.want)
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// decodeHello decodes a hello. For another version, it returns only the version, because the layout may differ.
func decodeHello(b []byte) (hello, error) {
	if len(b) == 0 {
		return hello{}, errWire
	}
	h, b := hello{version: b[0]}, b[1:]
	if h.version != Version {
		return h, nil
	}
	for _, field := range []*string{&h.clusterID, &h.from.Node, &h.from.Boot, &h.addr, &h.want} {
		size, n := binary.Uvarint(b)
		if n <= 0 || size > uint64(min(IDMax, len(b)-n)) {
			return hello{}, errWire
		}
		*field, b = string(b[n:n+int(size)]), b[n+int(size):]
	}
	if h.from.Node == "" || h.from.Boot == "" || len(b) > 0 {
		return hello{}, errWire
	}
	return h, nil
}

// writeHello sends the answer r and h. In place of an answer the dialer tells its level, see levelByte.
func writeHello(w io.Writer, r refusal, h hello) error {
	b := appendHello([]byte{byte(r), 0, 0}, h)
	binary.LittleEndian.PutUint16(b[1:], uint16(len(b)-3))
	_, err := w.Write(b)
	return err
}

// readHello reads what writeHello sent, and not a byte more.
func readHello(r io.Reader) (refusal, hello, error) {
	var head [3]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, hello{}, err
	}
	n := int(binary.LittleEndian.Uint16(head[1:]))
	if n > helloMax {
		return 0, hello{}, fmt.Errorf("%w: a hello of %d bytes", errWire, n)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return 0, hello{}, err
	}
	h, err := decodeHello(b)
	return refusal(head[0]), h, err
}

// RefusePlain answers a node that has no secret on the cluster port: as a link refuses one, so that the node logs the reason.
// Nothing about this node is in it. Raft has no way to say anything; it only connects to nodes that have links.
func RefusePlain(service byte) []byte {
	if service != serviceLink {
		return nil
	}
	var b bytes.Buffer
	writeHello(&b, refusedSecret, hello{version: Version, from: Peer{"-", "-"}, want: secure.Required})
	return b.Bytes()
}
