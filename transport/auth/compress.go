package auth

import (
	"bytes"
	"compress/flate"
	"encoding/hex"
	"fmt"
	"io"
	"regexp"
	"strings"

	"innkeeper/cluster/wire"
)

const (
	// maxResourceBytes limits the encoded resources of a token before compression, and so the work of reading one.
	maxResourceBytes = 128 << 10
	uuidBytes        = 16
)

var uuidPattern = regexp.MustCompile(`[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// compress returns all UUIDs of plain as one binary string, followed by a DEFLATE stream of the strings around them.
// Rooms are often named by UUIDs, which DEFLATE alone does not reduce to their binary size.
func compress(plain []byte) []byte {
	var uuids, around []byte
	end := 0
	for _, at := range uuidPattern.FindAllIndex(plain, -1) {
		digits := strings.ReplaceAll(string(plain[at[0]:at[1]]), "-", "")
		uuids, _ = hex.AppendDecode(uuids, []byte(digits)) // the pattern has validated them
		around = appendText(around, string(plain[end:at[0]]))
		end = at[1]
	}
	out := bytes.NewBuffer(appendText(nil, string(uuids)))
	w, _ := flate.NewWriter(out, flate.DefaultCompression) // neither this level nor a buffer can fail
	w.Write(around)
	w.Write(plain[end:])
	w.Close()
	return out.Bytes()
}

// decompress reverses compress. It fails if the result would exceed maxResourceBytes.
func decompress(packed []byte) (plain []byte, ok bool) {
	r := wire.Reader{Rest: packed}
	uuids := r.Text()
	if r.Err != nil || len(uuids)%uuidBytes != 0 {
		return nil, false
	}
	around, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(r.Rest)), maxResourceBytes+1))
	if err != nil || len(around) > maxResourceBytes {
		return nil, false
	}
	r = wire.Reader{Rest: around}
	for u := uuids; u != "" && len(plain) <= maxResourceBytes; u = u[uuidBytes:] {
		plain = fmt.Appendf(plain, "%s%x-%x-%x-%x-%x", r.Text(), u[:4], u[4:6], u[6:8], u[8:10], u[10:uuidBytes])
	}
	plain = append(plain, r.Rest...)
	return plain, r.Err == nil && len(plain) <= maxResourceBytes
}
