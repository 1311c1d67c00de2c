package routing

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// envelope precedes a channel frame on a link. boot is the hash of the boot ID of the gateway or replica, so that a frame for an earlier
// boot of a node does not reach a later one.
type envelope struct {
	part  uint32
	epoch uint64
	boot  uint64
}

const envelopeBytes = 4 + 8 + 8

func (e envelope) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, e.part)
	dst = binary.BigEndian.AppendUint64(dst, e.epoch)
	return binary.BigEndian.AppendUint64(dst, e.boot)
}

func openEnvelope(b []byte) (e envelope, body []byte, err error) {
	if len(b) < envelopeBytes {
		return e, nil, fmt.Errorf("envelope of %d bytes, want at least %d", len(b), envelopeBytes)
	}
	return envelope{binary.BigEndian.Uint32(b), binary.BigEndian.Uint64(b[4:]), binary.BigEndian.Uint64(b[12:])}, b[envelopeBytes:], nil
}

func bootHash(boot string) uint64 { return xxhash.Sum64String(boot) }
