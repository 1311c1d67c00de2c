package rest

import (
	"encoding/binary"
	"strings"

	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
	"innkeeper/transport/internal/opaque"
)

// A cursor is opaque to clients: base64url of a version, the hash, the app, a zero byte, the name. It names a place in
// the order of enumeration and not a page, so it does not age.
const cursorVersion = 1

func formatCursor(p frame.Position) string {
	b := []byte{cursorVersion}
	b = binary.BigEndian.AppendUint64(b, p.Hash)
	b = append(b, p.App...)
	b = append(b, 0)
	b = append(b, p.Name...)
	return opaque.Text(b)
}

// parseCursor reads a cursor of an app. Text that is none is 40003; one of another version of the server is 40011, which
// tells the client to start again.
func parseCursor(text, app string) (frame.Position, *errcode.Error) {
	b, ok := opaque.Bytes(text)
	if !ok || len(b) < 1+8+1 {
		return frame.Position{}, errcode.Errorf(errcode.BadParamValue, "invalid cursor %.100q; start again from the first page", text)
	}
	if b[0] != cursorVersion {
		return frame.Position{}, errcode.New(errcode.StalePage)
	}
	gotApp, name, ok := strings.Cut(string(b[9:]), "\x00")
	if !ok || gotApp != app && gotApp != "" {
		return frame.Position{}, errcode.Errorf(errcode.BadParamValue, "cursor %.100q is not valid for this app; start again from the first page", text)
	}
	return frame.Position{Hash: binary.BigEndian.Uint64(b[1:9]), App: gotApp, Name: name}, nil
}
