package plural

import "testing"

func TestCount(t *testing.T) {
	for want, got := range map[string]string{
		"0 nodes":            Count(0, "node"),
		"1 node":             Count(1, "node"),
		"21 nodes":           Count(uint64(21), "node"),
		"1 publish":          Count(1, "publish"),
		"2 stored publishes": Count(2, "stored publish"),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
