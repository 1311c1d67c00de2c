package usage

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"regexp"
	"time"
)

const (
	xlsxType         = "application/vnd.openxmlformats-officedocument.spreadsheetml"
	sheetNamespace   = "http://schemas.openxmlformats.org/spreadsheetml/2006/main"
	packageNamespace = "http://schemas.openxmlformats.org/package/2006"
	relationTypes    = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"

	// The indexes of cell formats in styles.xml.
	textStyle, timeStyle = 1, 2
	// unixEpochDay is 1970-01-01 as a spreadsheet's date.
	unixEpochDay = 25569
)

// xlsxParts are the files of a workbook besides its only sheet.
var xlsxParts = [][2]string{
	{"[Content_Types].xml", `<Types xmlns="` + packageNamespace + `/content-types">` +
		`<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>` +
		`<Default Extension="xml" ContentType="application/xml"/>` +
		`<Override PartName="/xl/workbook.xml" ContentType="` + xlsxType + `.sheet.main+xml"/>` +
		`<Override PartName="/xl/styles.xml" ContentType="` + xlsxType + `.styles+xml"/>` +
		`<Override PartName="/xl/worksheets/sheet1.xml" ContentType="` + xlsxType + `.worksheet+xml"/></Types>`},
	{"_rels/.rels", `<Relationships xmlns="` + packageNamespace + `/relationships">` +
		`<Relationship Id="rId1" Type="` + relationTypes + `/officeDocument" Target="xl/workbook.xml"/></Relationships>`},
	{"xl/workbook.xml", `<workbook xmlns="` + sheetNamespace + `" xmlns:r="` + relationTypes + `">` +
		`<sheets><sheet name="Usage" sheetId="1" r:id="rId1"/></sheets></workbook>`},
	{"xl/_rels/workbook.xml.rels", `<Relationships xmlns="` + packageNamespace + `/relationships">` +
		`<Relationship Id="rId1" Type="` + relationTypes + `/worksheet" Target="worksheets/sheet1.xml"/>` +
		`<Relationship Id="rId2" Type="` + relationTypes + `/styles" Target="styles.xml"/></Relationships>`},
	{"xl/styles.xml", `<styleSheet xmlns="` + sheetNamespace + `">` +
		`<numFmts count="1"><numFmt numFmtId="164" formatCode="yyyy\-mm\-dd\ hh:mm:ss"/></numFmts>` +
		`<fonts count="1"><font><sz val="11"/><name val="Calibri"/></font></fonts>` +
		`<fills count="2"><fill><patternFill patternType="none"/></fill><fill><patternFill patternType="gray125"/></fill></fills>` +
		`<borders count="1"><border/></borders><cellStyleXfs count="1"><xf/></cellStyleXfs>` +
		`<cellXfs count="3"><xf xfId="0"/><xf xfId="0" numFmtId="49" applyNumberFormat="1"/><xf xfId="0" numFmtId="164" applyNumberFormat="1"/></cellXfs>` +
		`<cellStyles count="1"><cellStyle name="Normal" xfId="0" builtinId="0"/></cellStyles></styleSheet>`},
}

// XLSX encodes the table of the report.
func (r *Report) XLSX() []byte { return TableOf(r).XLSX() }

// XLSX encodes the table as an Office Open XML workbook with the columns of the CSV. Its cells have types, so a spreadsheet never
// turns a name into a number, a date or a formula.
//
// It uses archive/zip and encoding/xml, because Excelize would add over 60,000 lines and several modules to every build for one fixed sheet.
func (t Table) XLSX() []byte {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	create := func(name string) io.Writer {
		w, _ := archive.Create(name) // a buffer does not fail
		io.WriteString(w, xml.Header)
		return w
	}
	for _, part := range xlsxParts {
		io.WriteString(create(part[0]), part[1])
	}
	writeSheet(create("xl/worksheets/sheet1.xml"), t)
	archive.Close()
	return out.Bytes()
}

func writeSheet(w io.Writer, table [][]any) {
	fmt.Fprintf(w, `<worksheet xmlns="%s"><sheetViews><sheetView workbookViewId="0"><pane ySplit="1" topLeftCell="A2" activePane="bottomLeft" state="frozen"/>`+
		`</sheetView></sheetViews><cols><col min="1" max="%d" width="24" customWidth="1"/></cols><sheetData>`, sheetNamespace, len(table[0]))
	for y, cells := range table {
		fmt.Fprintf(w, `<row r="%d">`, y+1)
		for x, cell := range cells {
			writeCell(w, fmt.Sprint(columnName(x), y+1), cell)
		}
		io.WriteString(w, `</row>`)
	}
	io.WriteString(w, `</sheetData></worksheet>`)
}

// needsEscape matches the characters that XML cannot hold, and text that a reader would mistake for their escape sequence.
var needsEscape = regexp.MustCompile(`[\x00-\x08\x0B\x0C\x0E-\x1F]|_x[[:xdigit:]]{4}`)

func writeCell(w io.Writer, place string, cell any) {
	switch v := cell.(type) {
	case string:
		if v != "" {
			fmt.Fprintf(w, `<c r="%s" s="%d" t="inlineStr"><is><t xml:space="preserve">`, place, textStyle)
			xml.EscapeText(w, needsEscape.ReplaceAllFunc([]byte(v), func(b []byte) []byte { return fmt.Appendf(nil, "_x%04X_%s", b[0], b[1:]) }))
			io.WriteString(w, `</t></is></c>`)
		}
	case time.Time:
		if !v.IsZero() {
			fmt.Fprintf(w, `<c r="%s" s="%d"><v>%s</v></c>`, place, timeStyle, number(unixEpochDay+float64(v.Unix())/(24*60*60)))
		}
	default:
		fmt.Fprintf(w, `<c r="%s"><v>%s</v></c>`, place, number(v))
	}
}

// columnName returns A for 0, and AA for 26.
func columnName(x int) (name string) {
	for ; x >= 0; x = x/26 - 1 {
		name = string(rune('A'+x%26)) + name
	}
	return name
}
