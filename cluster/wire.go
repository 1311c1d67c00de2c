package cluster

import (
	"errors"

	"innkeeper/cluster/wire"
)

// errWire is what every decoder of this room returns for bytes that nobody of ours would send.
var errWire = errors.New("cluster: malformed message")

func appendPeer(dst []byte, p Peer) []byte {
	return wire.AppendBytes(wire.AppendBytes(dst, p.Node), p.Boot)
}

// wireReader adds the field types of this package.
type wireReader struct{ wire.Reader }

func newWireReader(b []byte) wireReader { return wireReader{wire.Reader{Rest: b}} }

func (r *wireReader) peer() Peer { return Peer{r.String(idMax), r.String(idMax)} }

// end returns errWire after a failure, or if input is left.
func (r *wireReader) end() error {
	if r.End() != nil {
		return errWire
	}
	return nil
}
