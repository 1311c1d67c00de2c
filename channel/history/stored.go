package history

import (
	"slices"
	"strings"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Source reads the publishes on disk. An error means that they cannot be reached at the moment.
type Source interface {
	// Read yields publishes in order until yield returns false. data is valid only during the call.
	Read(c frame.Position, r StoredRange, yield func(at serial.Stamp, data []byte) bool) error
	// Changes yields the publishes that change those in an inclusive range, ordered by what they change and then by stamp.
	Changes(c frame.Position, from, to serial.Stamp, yield func(of, at serial.Stamp, data []byte) bool) error
	// Trimmed returns the latest publish that was removed for its age or to meet a limit, or zero if none is known.
	Trimmed(c frame.Position) serial.Stamp
}

// Stored is a publish as it is written to disk.
type Stored struct {
	At   serial.Stamp
	Of   []serial.Stamp // the publishes that it changes
	Data []byte         // nil removes it
	Sent bool           // this is not a publish, but records that rules have delivered all messages up to At
	// Volatile means that a crash may lose the publish. It becomes durable with the next publish that is not volatile.
	Volatile bool

	Rules Selection
	Prev  serial.Stamp // with ForRules, the position before the publish, or zero if older ones may be undelivered too
}

// Selection says whether rules have to deliver a publish. The zero value leaves the channel's cursor as it is.
type Selection uint8

// The values of Selection.
const (
	ForRules Selection = iota + 1 // a channel without a cursor gets one before the publish
	NoRule                        // the channel loses its cursor, so that a later rule does not receive the publish
)

// StoredRange selects publishes of a channel. The zero value selects all.
type StoredRange struct {
	After     serial.Stamp // exclusive
	Until     serial.Stamp // inclusive; zero is unbounded
	Backwards bool         // the newest first
	// Complete makes the read fail, for a limited time, while a node that may have acknowledged publishes is expected to return.
	Complete bool
	// SkipAppends allows the source to omit appends.
	SkipAppends bool
	// OnlyMessages, with SkipAppends, allows the source to omit all publishes that create no message.
	OnlyMessages bool
	// ForClients omits the publishes that other nodes store only for rules.
	ForClients bool
}

// Encode returns the stored form of a publish. It omits the channel, which is part of the key.
func Encode(d *frame.Delivery) Stored {
	out := Stored{At: serial.Parse(d.Serial)}
	if frame.Edits(d.Messages) {
		for i := range d.Messages {
			if of := serial.PublishOf(d.Messages[i].Edit.Serial); !of.IsZero() && !slices.Contains(out.Of, of) {
				out.Of = append(out.Of, of)
			}
		}
	}
	bare := *d
	bare.App, bare.Name, bare.Trace = "", "", nil
	const otherFieldBytes = 128 // an estimate, which saves growing the buffer several times
	out.Data = frame.AppendToGateway(make([]byte, 0, otherFieldBytes+frame.Size(d.Messages)), &bare)
	return out
}

// IsVolatile reports whether a publish may be acknowledged before it is durable. That holds for an ephemeral publish unless it has an
// idempotency key, and for a piece of a streamed reply that has a base, unless a rule has to deliver it. Neither has an offset. A piece
// repeats the position that its draft has recorded, and the reply ends with a durable update that has its whole text.
func IsVolatile(d *frame.Delivery, forRules bool) bool {
	switch {
	case d.Mark != nil:
		return false
	case d.Receipt != nil:
		_, base := frame.SplitDraft(d.Receipt.Draft)
		return isPiece(d.Receipt, d.Messages) && base != "" && !forRules
	}
	return d.Exclude == excludeAll && d.IsEmpty()
}

// isPiece reports whether a publish extends a job's streamed reply.
func isPiece(r *frame.Receipt, messages []frame.Message) bool {
	return r != nil && r.Role == frame.RoleDraft && frame.Appends(messages)
}

// mayLackPieces reports whether the latest version of a draft, or the base of a piece, is from another owner or from before a restart. A
// crash may then have lost acknowledged pieces and their IDs. The next piece would leave a hole in the text, and a delayed copy of a lost one
// would repeat a part of it.
func (env *Env) mayLackPieces(piece *frame.Receipt, latest *frame.Message) bool {
	version, base := frame.SplitDraft(piece.Draft)
	if latest.Edit != nil {
		version = latest.Edit.Version
	}
	last, _, _ := serial.SplitMessage(version)
	return env.readableDisk() != nil && (!env.hasAssigned(last) || base != "" && !env.hasAssigned(base))
}

// hasAssigned reports whether the serial of a publish is from this process.
func (env *Env) hasAssigned(publish string) bool {
	_, series, _ := strings.Cut(publish, "@")
	return series == env.Series
}

// excludeAll is the Exclude of a placeholder. It gives the frame an extension, by which frame.IsMarker recognizes that there is no message.
// Otherwise the placeholder would displace stored messages under the channel's limits.
const excludeAll = "*"

// placeholder returns what is retained of an ephemeral or erased publish. A new owner or replica writes it to its disk.
func placeholder(d *frame.Delivery) *frame.Delivery {
	light := d.Light()
	light.Exclude = excludeAll
	return light
}

// Reencode returns the stored form of a publish that was read from another disk.
func Reencode(data []byte) (Stored, error) {
	m, err := frame.DecodeToGateway(data)
	if err != nil {
		return Stored{}, err
	}
	d, ok := m.(*frame.Delivery)
	if !ok {
		return Stored{}, frame.ErrFrame
	}
	return Encode(repairEdits(d)), nil
}

// PublishID is the idempotency key of a publish: a retry has the same one.
type PublishID struct {
	retryKey
	connection bool
}

// FromConnection reports whether a realtime connection made the publish. Such ids are recognized for Settings.Known.
func (id PublishID) FromConnection() bool { return id.connection }

// PublishIDOf returns the key of a publish in an Archive. It reports false for presence changes and for publishes without an id.
func PublishIDOf(data []byte) (PublishID, bool) {
	m, err := frame.DecodeToGateway(data)
	d, ok := m.(*frame.Delivery)
	if err != nil || !ok || retryKeyOf(d) == (retryKey{}) {
		return PublishID{}, false
	}
	r := retryKeyOf(d) // its strings may point into data
	return PublishID{retryKey{strings.Clone(r.conn), strings.Clone(r.id)}, d.ConnID != ""}, true
}

// RetriedIDs returns the keys of all publishes that a stored one may repeat: its own first, and then those of the appends that it joins.
func RetriedIDs(data []byte) (ids []PublishID) {
	id, ok := PublishIDOf(data)
	if !ok {
		return nil
	}
	ids = append(ids, id)
	if d := decodeEdit(data); d != nil {
		for joined := range d.JoinedIDs {
			id.id = joined
			ids = append(ids, id)
		}
	}
	return ids
}

// IncarnationOf returns the label of a stored publish, or 0 if it has none or cannot be decoded.
func IncarnationOf(data []byte) int {
	m, _ := frame.DecodeToGateway(data) // readers report a publish that cannot be decoded
	if d, ok := m.(*frame.Delivery); ok && d != nil {
		return serial.Incarnation(d.Serial)
	}
	return 0
}

// Rewrite applies erasures to a stored publish. It returns nil if the publish must be removed, and data itself if it is unchanged.
func Rewrite(data []byte, deletions ...Forgotten) ([]byte, error) {
	m, err := frame.DecodeToGateway(data)
	if err != nil {
		return nil, err
	}
	d, ok := m.(*frame.Delivery)
	if !ok {
		return nil, frame.ErrFrame
	}
	left := repairEdits(d)
	for i := range deletions {
		if f := &deletions[i]; f.Purge && !f.precedes(d.TimeMs) && !f.spares(d.Serial) {
			return nil, nil
		}
		left = deletions[i].from(left)
	}
	switch {
	case left == d:
		return data, nil
	case left.Receipt != nil: // otherwise, its question would be answered again
		return frame.AppendToGateway(nil, left), nil
	case left.IsEmpty() && !hasState(left): // a mark stays, or its offsets could be used again after a restart
		return nil, nil
	default:
		return frame.AppendToGateway(nil, left), nil
	}
}
