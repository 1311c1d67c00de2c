package outbox

import (
	"crypto/sha256"
	"encoding/base64"
	"strconv"
)

// maxPayloadSize is that of a request to the server API.
const maxPayloadSize = 16 << 20

// row is one command in the table.
type row struct {
	id, method string
	size       int    // of the payload, as PostgreSQL prints it
	unread     bool   // the payload is missing
	payload    []byte // without the spaces that PostgreSQL adds to jsonb
	digest     [sha256.Size]byte

	// origin has the database cluster, the table, the transaction that wrote the row, and the ID. It is empty for a view.
	origin string
	times  string // the values of all timestamp columns

	command         Command // nil until the row is first started
	done, discarded bool
}

// decodeRow copies all columns of a row except the payload.
func decodeRow(server string, columns [][]byte) row {
	r := row{id: string(columns[idColumn]), method: string(columns[methodColumn]), times: string(columns[timesColumn]), unread: true}
	r.size, _ = strconv.Atoi(string(columns[sizeColumn]))
	if len(columns[xminColumn]) > 0 {
		r.origin = server + " " + string(columns[tableColumn]) + " " + string(columns[xminColumn]) + " " + r.id
	}
	return r
}

// setPayload takes ownership of payload.
func (r *row) setPayload(payload []byte, isJSONB bool) {
	r.payload, r.digest, r.unread = payload, sha256.Sum256(payload), false
	if isJSONB {
		r.payload = removeSpaces(payload)
	}
}

func (r *row) oversized() bool { return r.size > maxPayloadSize }

// fingerprint identifies a row. The ID is not enough, because its sequence can be reset. Neither is the origin, because a promoted
// standby or a restored backup reuses both IDs and transaction IDs.
func (r *row) fingerprint() string {
	text := make([]byte, 0, 256)
	for _, part := range [...]string{r.id, r.origin, r.times, r.method} {
		text = append(append(strconv.AppendInt(text, int64(len(part)), 10), ' '), part...)
	}
	if !r.oversized() {
		text = append(text, r.digest[:]...)
	}
	return shortHash(text)
}

// key returns the key for Host.Prepare. A view without timestamps has none: after a reset of its sequence, a new row could be mistaken
// for an earlier one.
func (r *row) key(legacy bool) string {
	switch {
	case r.origin == "" && (legacy || r.times == ""):
		return ""
	case legacy:
		return shortHash([]byte(r.origin))
	}
	return r.fingerprint()
}

func shortHash(text []byte) string {
	digest := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(digest[:12])
}

// removeSpaces removes the spaces outside the strings of a JSON text, in place. PostgreSQL prints one after each comma and colon of a
// jsonb value, which would count towards the size of a message.
func removeSpaces(text []byte) []byte {
	kept, inString := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case c == ' ' && !inString:
			continue
		case c == '\\' && i+1 < len(text):
			text[kept] = c
			kept, i = kept+1, i+1
		}
		text[kept] = text[i]
		kept++
	}
	return text[:kept]
}
