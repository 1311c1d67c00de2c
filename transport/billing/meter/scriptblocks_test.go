package meter

import "testing"

// compactScript moves the windows that have ended into blocks.
func compactScript(t *testing.T, log scriptLog) {
	windows, _ := ClosedWindows(log.Scan(TableRows, "", ""), log.Scan(TablePacks, "", ""), scriptMidnight+minuteMs)
	var serial uint64
	for _, w := range windows {
		puts, err := w.Blocks(1, DefaultRetention, func() uint64 { serial++; return serial })
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range puts {
			log.put(p)
		}
		for _, row := range append(w.Rows, w.Packs...) {
			delete(log[TableRows], row.Key)
			delete(log[TablePacks], row.Key)
		}
	}
}
