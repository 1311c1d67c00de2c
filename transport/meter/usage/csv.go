package usage

import (
	"bytes"
	"encoding/csv"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// byteOrderMark makes Excel read the file as UTF-8.
const byteOrderMark = "\ufeff"

var csvHeader = []string{
	"scope", "account", "app", "name", "plan", "start_utc", "end_utc",
	"peak_channels", "peak_channels_at_utc", "peak_connections", "peak_connections_at_utc", "channel_minutes", "connection_minutes",
	"messages", "messages_published", "messages_delivered", "bytes", "bytes_published", "bytes_delivered", "stored_bytes",
}

// CSV encodes the report for spreadsheets, as RFC 4180 with a byte order mark.
func (r *Report) CSV() []byte {
	out := bytes.NewBufferString(byteOrderMark)
	w := csv.NewWriter(out)
	w.UseCRLF = true
	regions := r.regionNames()
	records := [][]string{slices.Concat(csvHeader, regionHeader(regions))}
	for _, row := range r.Rows {
		record := []string{row.Scope, text(row.Account), text(row.App), text(row.Name), text(row.Plan), moment(r.Start), moment(r.End)}
		for _, g := range []Gauge{row.Channels, row.Connections} {
			record = append(record, strconv.FormatInt(g.Peak, 10), moment(g.PeakAt))
		}
		for _, g := range []Gauge{row.Channels, row.Connections} {
			record = append(record, strconv.FormatFloat(g.Minutes, 'f', -1, 64))
		}
		for _, n := range []uint64{row.Messages.Total, row.Messages.Published, row.Messages.Delivered, row.Bytes.Total, row.Bytes.Published, row.Bytes.Delivered} {
			record = append(record, strconv.FormatUint(n, 10))
		}
		record = append(record, strconv.FormatInt(row.StoredBytes, 10))
		records = append(records, append(record, row.regionCells(regions)...))
	}
	_ = w.WriteAll(records) // a buffer does not fail
	return out.Bytes()
}

// moment formats a time so that spreadsheets recognize it.
func moment(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Format(time.DateTime)
}

// formulaStarts are the characters that can begin a formula, including the full-width forms that some locales accept.
const formulaStarts = "=+-@＝＋－＠"

// text keeps a spreadsheet from evaluating a name, by putting an apostrophe before a character that would begin a formula. It does so
// after a semicolon, a tab or a line break too, because some locales and import settings start a new cell there.
func text(name string) string {
	var out strings.Builder
	cellStart := true
	for _, c := range name {
		if cellStart && strings.ContainsRune(formulaStarts, c) {
			out.WriteByte('\'')
		}
		out.WriteRune(c)
		cellStart = strings.ContainsRune(";\t\r\n", c) || cellStart && (unicode.IsSpace(c) || c == '"')
	}
	return out.String()
}
