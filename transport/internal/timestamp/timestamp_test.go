package timestamp

import "testing"

func TestParseTimestamp(t *testing.T) {
	const noon = 1_798_286_400_000 // 2026-12-26T12:00:00Z
	for text, want := range map[string]int64{
		"2026-12-26T12:00:00Z": noon, "2026-12-26T12:00:00+00:00": noon, "2026-12-26T14:00:00 02:00": noon, "2026-12-26T07:00:00-0500": noon,
		"2026-12-26 12:00:00": noon, "2026-12-26t12:00z": noon, "2026-12-26T12:00:00.250999Z": noon + 250, "1960-01-01T00:00:00Z": 0,
	} {
		if got, ok := Parse(text); !ok || got != want {
			t.Errorf("%s: %d, %v; want %d", text, got, ok, want)
		}
	}
	for _, text := range []string{"", "1798286400000", "2026-12-26", "2026-12-26:12:00", "2026-13-26T12:00:00Z", "2026-12-26T12:00:00Zx"} {
		if got, ok := Parse(text); ok {
			t.Errorf("%q was read as %d", text, got)
		}
	}
}
