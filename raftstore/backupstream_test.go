package raftstore

import (
	"bytes"
	"fmt"
	"testing"
)

// TestBackupsStreamExternalRows checks that neither writing nor checking a backup holds the data that rows refer to, and that a restore
// gets all of it.
func TestBackupsStreamExternalRows(t *testing.T) {
	const rows, size = 20, 100_000
	s := livedState(t)
	for i := range rows {
		s.AddRows([]Put{{Table: "blocks", Key: fmt.Sprint(i), Value: []byte("reference")}})
	}
	var file bytes.Buffer
	loaded := 0
	value := func(table string, row Row) ([]byte, error) {
		if table != "blocks" {
			return row.Value, nil
		}
		if file.Len() < loaded {
			t.Errorf("%d bytes were loaded, but only %d written", loaded, file.Len())
		}
		loaded += size
		return make([]byte, size), nil
	}
	if err := writeBackup(&file, describe(s, 0), s.Snapshot(), value); err != nil {
		t.Fatal(err)
	}
	held := func(read RowValue) (n int) {
		_, got, err := parseBackup(bytes.NewReader(file.Bytes()), read)
		if err != nil {
			t.Fatal(err)
		}
		for _, table := range got.Tables().Names() {
			for _, row := range got.Tables().View(table).Rows() {
				n += len(row.Value)
			}
		}
		return n
	}
	if checked, restored := held(func(string, Row) ([]byte, error) { return nil, nil }), held(nil); checked != 0 || restored < rows*size {
		t.Errorf("a check holds %d bytes and a restore %d; want 0 and at least %d", checked, restored, rows*size)
	}
}
