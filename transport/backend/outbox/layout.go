package outbox

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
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
	fileColumn
	createdColumn
	methodColumn
	sizeColumn
	bodyColumn // the payload, or its SHA-256
)

// resultFormats requests the columns of type bytea in the binary format, and the others as text.
var resultFormats = []int16{timesColumn: 1, createdColumn: 1, bodyColumn: 1}

// layout has the statements that depend on the columns of a table.
type layout struct {
	readSmall, readRows, identifyRows, declareParts string
	isJSONB                                         bool
	// isUnchecked means that payloads are text which PostgreSQL has not validated.
	isUnchecked bool
}

// firstRows takes the partition, the IDs to skip and the limit of rows. A row without an ID could be neither skipped nor deleted.
const firstRows = " WHERE partition = $1 AND id IS NOT NULL AND id <> ALL($2) ORDER BY id LIMIT $3"

// readSmall takes the partition, the IDs to skip and the limit of rows. It omits the payloads above a size, and leaves the size column 0.
// PostgreSQL needs less than half the CPU time of readRows for it.
const readSmall = `SELECT id, relation, writer, times, file, created, method, 0, CASE WHEN octet_length(body) <= %[4]d THEN body END FROM (
	SELECT id, relation, writer, times, file, created, method, CASE WHEN pg_column_size(payload) <= %[4]d THEN %[3]s END AS body FROM (
		SELECT %[2]s, payload FROM %[1]s` + firstRows + `
	) selected ORDER BY id OFFSET 0
) converted ORDER BY id`

// readRows takes the partition, the IDs to skip, and the limits of rows and bytes. PostgreSQL evaluates a WITH query only as far as it is
// read, so it converts and sends no payloads beyond the limit. The subquery with LIMIT keeps a plan with a sort from converting those of
// all rows. OFFSET 0 keeps the conversion from being repeated for each use, and the second ORDER BY saves the window a sort.
const readRows = `WITH batch AS (
	SELECT *, sum(size) OVER running AS total, row_number() OVER running AS number FROM (
		SELECT id, relation, writer, times, file, created, method, coalesce(octet_length(body), 0) AS size, CASE WHEN octet_length(body) <= $4 THEN body END AS body FROM (
			SELECT id, relation, writer, times, file, created, method, %[3]s AS body FROM (
				SELECT %[2]s, payload FROM %[1]s` + firstRows + `
			) selected ORDER BY id OFFSET 0
		) converted
	) measured WINDOW running AS (ORDER BY id ROWS UNBOUNDED PRECEDING)
)
SELECT id, relation, writer, times, file, created, method, size, CASE WHEN total <= $4 THEN body END FROM batch LIMIT (SELECT number FROM batch WHERE total > $4 LIMIT 1)`

// withIDs takes the partition and the IDs. IS TRUE keeps the planner from scanning the whole partition.
const withIDs = " WHERE (partition = $1) IS TRUE AND id = ANY($2)"

const identifyRows = `SELECT id, relation, writer, times, file, created, method, octet_length(body), sha256(body) FROM (
	SELECT %[2]s, coalesce(%[3]s, '') AS body FROM %[1]s` + withIDs + ` OFFSET 0) converted`

const declareParts = `DECLARE parts NO SCROLL CURSOR FOR SELECT substring(body FROM start FOR %[3]d)
	FROM (SELECT %[2]s AS body FROM %[1]s` + withIDs + ` LIMIT 1) converted, generate_series(1, octet_length(body), %[3]d) start`

// schema is what a session has found out about its table.
type schema struct {
	columns []pgconn.FieldDescription
	isView  bool
	// optional has the numbers of the columns that an INSERT leaves NULL unless it names them. It is empty for a view.
	optional []string
}

// newLayout takes the client encoding of the session.
func newLayout(table string, s schema, encoding string) (l layout) {
	version, file := "tableoid AS relation, xmin AS writer", "pg_relation_filenode(tableoid)"
	if s.isView {
		version, file = "NULL::text AS relation, NULL::text AS writer", "NULL::text"
	}
	body, smallBody := "convert_to(payload::text, '"+encoding+"')", "payload::text" // The binary format of text is its bytes.
	l.isUnchecked = encoding == rawEncoding
	for _, c := range s.columns {
		if c.Name == "payload" && c.DataTypeOID == byteaType {
			body, smallBody, l.isUnchecked = "payload", "payload", false
		} else if c.Name == "payload" {
			l.isJSONB = c.DataTypeOID == jsonbType
		}
	}
	times, created := s.timestamps()
	header := fmt.Sprintf("id, %s, %s AS times, %s AS file, %s AS created, method::varchar(64) AS method", version, times, file, created)
	l.readRows, l.identifyRows = fmt.Sprintf(readRows, table, header, body), fmt.Sprintf(identifyRows, table, header, body)
	l.readSmall = fmt.Sprintf(readSmall, table, header, smallBody, smallRowBytes)
	l.declareParts = fmt.Sprintf(declareParts, table, body, minWindowBytes)
	return l
}

var creationColumn = regexp.MustCompile(`(?i)^(created|inserted)_?at$`)

// timestamps returns expressions for all timestamps of a row, and for its creation time. Their binary form does not depend on the session's
// settings. Without a creationColumn, the creation time is the earliest timestamp that is not optional, so that setting updated_at or
// sent_at does not change it.
func (s schema) timestamps() (all, created string) {
	all = "''::bytea"
	inUTC := []string{"NULL::timestamp"} // least ignores NULL
	for _, c := range s.columns {
		name := quoteIdentifier(c.Name)
		var binary, utc string
		switch c.DataTypeOID {
		case timestampType:
			binary, utc = "timestamp_send("+name+")", name
		case timestamptzType:
			binary, utc = "timestamptz_send("+name+")", name+" AT TIME ZONE 'UTC'"
		default:
			continue
		}
		if all += " || coalesce(" + binary + ", '')"; created == "" && creationColumn.MatchString(c.Name) {
			created = binary
		}
		if !slices.Contains(s.optional, strconv.Itoa(int(c.TableAttributeNumber))) {
			inUTC = append(inUTC, utc)
		}
	}
	return all, cmp.Or(created, "timestamp_send(least("+strings.Join(inUTC, ", ")+"))")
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
