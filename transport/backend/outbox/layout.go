package outbox

import (
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// The OIDs of PostgreSQL's types.
const (
	byteaType       = 17
	timestampType   = 1114
	timestamptzType = 1184
	jsonbType       = 3802
)

// The columns of the results of readSmall, readRows and identifyRows.
const (
	idColumn = iota
	tableColumn
	xminColumn
	timesColumn
	methodColumn
	sizeColumn
	bodyColumn // the payload, or its SHA-256
)

// resultFormats requests the columns of type bytea in the binary format, and the others as text.
var resultFormats = []int16{timesColumn: 1, bodyColumn: 1}

// layout has the statements that depend on the columns of a table.
type layout struct {
	readSmall, readRows, identifyRows, declareParts string
	isJSONB                                         bool
}

// readSmall takes the partition, the IDs to skip and the limit of rows. It omits the payloads above a size, and leaves the size column 0.
// PostgreSQL needs less than half the CPU time of readRows for it.
const readSmall = `SELECT id, relation, writer, times, method, 0, CASE WHEN octet_length(body) <= %[4]d THEN body END FROM (
	SELECT id, relation, writer, times, method, CASE WHEN pg_column_size(payload) <= %[4]d THEN %[3]s END AS body FROM (
		SELECT %[2]s, payload FROM %[1]s WHERE partition = $1 AND id <> ALL($2) ORDER BY id LIMIT $3
	) selected ORDER BY id OFFSET 0
) converted ORDER BY id`

// readRows takes the partition, the IDs to skip, and the limits of rows and bytes. PostgreSQL evaluates a WITH query only as far as it is
// read, so it converts and sends no payloads beyond the limit. The subquery with LIMIT keeps a plan with a sort from converting those of
// all rows. OFFSET 0 keeps the conversion from being repeated for each use, and the second ORDER BY saves the window a sort.
const readRows = `WITH batch AS (
	SELECT *, sum(size) OVER running AS total, row_number() OVER running AS number FROM (
		SELECT id, relation, writer, times, method, coalesce(octet_length(body), 0) AS size, CASE WHEN octet_length(body) <= $4 THEN body END AS body FROM (
			SELECT id, relation, writer, times, method, %[3]s AS body FROM (
				SELECT %[2]s, payload FROM %[1]s WHERE partition = $1 AND id <> ALL($2) ORDER BY id LIMIT $3
			) selected ORDER BY id OFFSET 0
		) converted
	) measured WINDOW running AS (ORDER BY id ROWS UNBOUNDED PRECEDING)
)
SELECT id, relation, writer, times, method, size, CASE WHEN total <= $4 THEN body END FROM batch LIMIT (SELECT number FROM batch WHERE total > $4 LIMIT 1)`

// withIDs takes the partition and the IDs. IS TRUE keeps the planner from scanning the whole partition.
const withIDs = " WHERE (partition = $1) IS TRUE AND id = ANY($2)"

const identifyRows = `SELECT id, relation, writer, times, method, octet_length(body), sha256(body) FROM (
	SELECT %[2]s, coalesce(%[3]s, '') AS body FROM %[1]s` + withIDs + ` OFFSET 0) converted`

const declareParts = `DECLARE parts NO SCROLL CURSOR FOR SELECT substring(body FROM start FOR %[3]d)
	FROM (SELECT %[2]s AS body FROM %[1]s` + withIDs + ` LIMIT 1) converted, generate_series(1, octet_length(body), %[3]d) start`

func newLayout(table string, columns []pgconn.FieldDescription, isView bool) (l layout) {
	version, times, body := "tableoid AS relation, xmin AS writer", "''::bytea", "convert_to(payload::text, 'UTF8')"
	smallBody := "payload::text" // The binary format of text is its bytes.
	if isView {
		version = "NULL::text AS relation, NULL::text AS writer"
	}
	for _, c := range columns {
		switch {
		case c.Name == "payload" && c.DataTypeOID == byteaType:
			body, smallBody = "payload", "payload"
		case c.Name == "payload":
			l.isJSONB = c.DataTypeOID == jsonbType
		case c.DataTypeOID == timestampType: // The binary form does not depend on the session's settings.
			times += fmt.Sprintf(" || coalesce(timestamp_send(%s), '')", quoteIdentifier(c.Name))
		case c.DataTypeOID == timestamptzType:
			times += fmt.Sprintf(" || coalesce(timestamptz_send(%s), '')", quoteIdentifier(c.Name))
		}
	}
	header := fmt.Sprintf("id, %s, %s AS times, method::varchar(64) AS method", version, times)
	l.readRows, l.identifyRows = fmt.Sprintf(readRows, table, header, body), fmt.Sprintf(identifyRows, table, header, body)
	l.readSmall = fmt.Sprintf(readSmall, table, header, smallBody, smallRowBytes)
	l.declareParts = fmt.Sprintf(declareParts, table, body, minWindowBytes)
	return l
}

func quoteIdentifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

var escapeElement = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// array returns the literal of an array.
func array(elements []string) string {
	var b strings.Builder
	b.WriteByte('{')
	for i, e := range elements {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteByte('"')
		b.WriteString(escapeElement.Replace(e))
		b.WriteByte('"')
	}
	b.WriteByte('}')
	return b.String()
}
