package frame

import (
	"crypto/sha256"
	"encoding/base64"
	"strconv"
	"strings"
)

// Origin identifies the sender and the time of a question, so that an erasure which selects the question also selects what jobs have made
// of it. It has the form UNIX_MS:DIGEST, and is empty for a write that belongs to no question.
type Origin string

// OriginOf returns the origin of the replies to one of a delivery's messages. A reply to a reply keeps the origin of the first question.
func (d *Delivery) OriginOf(m *Message) Origin {
	if origin := d.Origin(); origin != "" {
		return origin
	}
	return Origin(strconv.FormatInt(d.TimeMs, 10) + ":" + ClientDigest(m.ClientID))
}

// Origin returns the origin in the delivery's receipt, if it has one.
func (d *Delivery) Origin() Origin {
	if d.Receipt == nil {
		return ""
	}
	return d.Receipt.Origin
}

// Parse returns the time of the question, and the ClientDigest of its sender.
func (o Origin) Parse() (askedMs int64, client string, ok bool) {
	text, client, found := strings.Cut(string(o), ":")
	if !found {
		return 0, "", false
	}
	askedMs, err := strconv.ParseInt(text, 10, 64)
	return askedMs, client, err == nil
}

// ClientDigest returns a short form of a client ID of any length. It is empty if the ID is. Digests are stored, so it must never change.
func ClientDigest(clientID string) string {
	if clientID == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(clientID))
	return base64.RawURLEncoding.EncodeToString(sum[:15])
}

// WithoutOrigin returns what remains of a receipt when its question is erased.
func (r *Receipt) WithoutOrigin() *Receipt {
	left := *r
	left.Origin = ""
	return &left
}
