package outbox

import (
	"crypto/sha256"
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
	misencoded bool   // the payload is text, but not UTF-8
	digest     [sha256.Size]byte

	storage     string // the database cluster and the table's file; a view has no file
	created     string // the creation time, or "" if the table has no timestamp
	serverStart string
	// origin has the database cluster, the table, the transaction that wrote the row, and the ID. It is empty for a view.
	origin string
	times  string // the values of all timestamp columns

	command         Command // nil until the row is first started
	done, discarded bool
}

// decodeRow copies all columns of a row except the payload.
func decodeRow(server, serverStart string, columns [][]byte) row {
	r := row{id: string(columns[idColumn]), method: string(columns[methodColumn]), times: string(columns[timesColumn]), unread: true}
	r.storage, r.created, r.serverStart = server+" "+string(columns[fileColumn]), string(columns[createdColumn]), serverStart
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
