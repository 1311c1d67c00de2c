package outbox

import (
	"crypto/sha256"
	"encoding/base64"
	"strconv"
)

// An ID does not identify a row, because a promoted standby, a restored backup or a reset sequence reuses it. A row's version (xmin) does
// not either, because every UPDATE changes it. This file has the two answers to whether a row was seen before: its key, which the owners
// of channels compare, and its traits, which a checkpoint compares.

// key returns the key for Host.Prepare. A view without timestamps has none: after its table is truncated, a new row could be mistaken
// for an earlier one.
func (r *row) key() string {
	if r.origin == "" && r.times == "" {
		return ""
	}
	return r.hashWithContent(r.id, r.storage, r.created)
}

// fingerprint identifies one version of a row, in the marks that were stored at feature level 5.
func (r *row) fingerprint() string { return r.hashWithContent(r.id, r.origin, r.times) }

func (r *row) hashWithContent(parts ...string) string {
	text := make([]byte, 0, 256)
	appendPart := func(part string) { text = append(append(strconv.AppendInt(text, int64(len(part)), 10), ' '), part...) }
	for _, part := range parts {
		appendPart(part)
	}
	if appendPart(r.method); !r.oversized() {
		text = append(text, r.digest[:]...)
	}
	return shortHash(text)
}

func shortHash(text []byte) string {
	digest := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(digest[:12])
}

// traits are three independent hashes of a row. They are compared only between rows with the same ID.
type traits struct {
	// Place covers the table's file and the start of the server. It changes with every failover, restore and TRUNCATE.
	Place   string `json:"s,omitempty"`
	Created string `json:"t,omitempty"` // empty without a creation time
	Content string `json:"c,omitempty"`
}

func (r *row) traits() traits {
	const length = 8 // 48 bits, so that a full checkpoint fits into a row of the log
	t := traits{Place: shortHash([]byte(r.storage + " " + r.serverStart))[:length], Content: r.hashWithContent()[:length]}
	if r.created != "" {
		t.Created = shortHash([]byte(r.created))[:length]
	}
	return t
}

// sameRow tolerates one difference: a restart changes the place, and an UPDATE the content or the time. A row that reuses an ID differs
// in the place and in at least one more trait. Without a creation time, the content decides.
func (t traits) sameRow(u traits) bool {
	if t.Content != u.Content {
		return t.Place == u.Place && t.Created == u.Created && t.Created != ""
	}
	return t.Place == u.Place || t.Created == u.Created
}
