package frame

import "strconv"

// Overlapping refuses a rollup that repeats some accepted appends and cannot be divided. Only a publish with a Rollup gets this answer.
const Overlapping Refusal = 66

// Rollup lists the appends of one connection that a gateway has joined into one. A client that reconnects sends its unanswered appends
// again, and they are then grouped differently, so owners recognize each part separately. A Rollup is immutable.
type Rollup struct {
	Parts    []Part // in the order of their data; the publish has the ID of the first
	Replaced bool   // a hook has replaced the data, so the sizes of the parts do not apply
}

// Part is one append of a Rollup.
type Part struct {
	MsgSerial int64
	Bytes     int32
}

// PublishID returns the ID of a connection's publish that has none of its own.
func PublishID(conn string, msgSerial int64) string {
	return conn + ":" + strconv.FormatInt(msgSerial, 10)
}

// JoinedIDs yields the IDs that a delivery answers for in addition to its own.
func (d *Delivery) JoinedIDs(yield func(string) bool) {
	for i := 1; d.Rollup != nil && i < len(d.Rollup.Parts); i++ {
		if !yield(PublishID(d.ConnID, d.Rollup.Parts[i].MsgSerial)) {
			return
		}
	}
}

// Appends reports whether a publish is an append.
func Appends(messages []Message) bool {
	return Edits(messages) && messages[0].Edit.Action == MessageAppend
}

// StoredEdits is IsChange for a frame that may have an extension.
func StoredEdits(frame []byte) bool {
	_, inner, _ := splitExtended(frame)
	return IsChange(frame) || IsChange(inner)
}
