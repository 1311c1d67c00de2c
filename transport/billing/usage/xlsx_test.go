package usage_test

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"io/fs"
	"testing"
	"time"

	"innkeeper/transport/billing/usage"
)

func TestXLSXKeepsTextAsText(t *testing.T) {
	report := usage.Report{Start: time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC), Rows: []usage.Row{
		{Scope: "app", Account: "007", App: "1e5", Name: " =1+1 <é> & \"x\"\r\n", Plan: "mar-1", Channels: usage.Gauge{Minutes: 12345678.25}},
		{Scope: "app", Name: "\x01_x0041_", Regions: []usage.Region{{Region: "a"}, {Region: "b"}, {Region: "c", Connections: usage.Gauge{Peak: 7}}}},
	}}
	file := report.XLSX()
	archive, err := zip.NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	var sheet struct {
		Cells []struct {
			Place string `xml:"r,attr"`
			Type  string `xml:"t,attr"`
			Text  string `xml:"is>t"`
			Value string `xml:"v"`
		} `xml:"sheetData>row>c"`
	}
	for _, part := range archive.File {
		if content, _ := fs.ReadFile(archive, part.Name); xml.Unmarshal(content, &sheet) != nil {
			t.Fatalf("%s is not well-formed: %s", part.Name, content)
		}
	}
	got := map[string]string{}
	for _, c := range sheet.Cells {
		got[c.Place] = c.Type + ":" + c.Text + c.Value
	}
	for place, want := range map[string]string{
		"B2": "inlineStr:007", "C2": "inlineStr:1e5", "D2": "inlineStr:" + report.Rows[0].Name, "E2": "inlineStr:mar-1", "F2": ":46023.5", "I2": "",
		"L2": ":12345678.25", "D3": "inlineStr:_x0001__x005F_x0041_", "AA1": "inlineStr:peak_connections:c", "AA3": ":7",
	} {
		if got[place] != want {
			t.Errorf("cell %s is %q, want %q", place, got[place], want)
		}
	}
}
