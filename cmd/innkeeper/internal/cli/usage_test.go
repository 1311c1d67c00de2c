package cli

import "testing"

func TestFormatSize(t *testing.T) {
	for size, want := range map[int64]string{0: "0B", 1023: "1023B", 1536: "1.5KB", 5 << 30: "5.0GB", 1 << 52: "4096.0TB"} {
		if got := formatSize(size); got != want {
			t.Errorf("%d: got %s, want %s", size, got, want)
		}
	}
}
