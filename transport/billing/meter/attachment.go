package meter

import (
	"bytes"
	"encoding/binary"
)

// An attachment is a string of bytes that is stored among the counters of a row. Released versions skip counters that they do not know, so
// they can read such a row, and drop the attachment when they write it again. Each piece of seven bytes is one counter.
type attachment int

const (
	compositionAttachment attachment = iota // Row.composition
	seriesAttachment                        // the fields of a series that the first format lacks; in its row of the month

	numAttachments
)

const (
	// firstAttachment is the counter number of the first kind.
	firstAttachment = 126
	pieceBytes      = 7
	// attachmentEnd follows the content, so that the padding of the last piece can be removed.
	attachmentEnd = 1
)

// pieces returns how many counters an attachment of a length takes.
func pieces(length int) int {
	if length == 0 {
		return 0
	}
	return length/pieceBytes + 1
}

func appendAttachment[T string | []byte](dst []byte, kind attachment, content T) []byte {
	for range pieces(len(content)) {
		var piece [8]byte
		n := copy(piece[:pieceBytes], content)
		if content = content[n:]; n < pieceBytes {
			piece[n] = attachmentEnd
		}
		dst = binary.AppendUvarint(append(dst, byte(firstAttachment+kind)), binary.LittleEndian.Uint64(piece[:]))
	}
	return dst
}

// addPiece collects a counter that is part of an attachment.
func (r *reader) addPiece(kind attachment, piece uint64) {
	b := binary.LittleEndian.AppendUint64(r.attached[kind], piece)
	r.attached[kind] = b[:len(b)-1]
}

// attachment returns the content of an attachment among the counters that were read last. It is valid until the next counters are read.
func (r *reader) attachment(kind attachment) []byte {
	padded := bytes.TrimRight(r.attached[kind], "\x00")
	return padded[:max(len(padded)-1, 0)]
}
