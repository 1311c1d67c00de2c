package storage

import "testing"

// TestCopying: an operator who removes node after node waits for replicas, but not for those that there are no nodes for.
func TestCopying(t *testing.T) {
	for _, c := range []struct{ uncopied, others, replicas, want int }{{0, 3, 1, 0}, {40, 3, 1, 40}, {40, 2, 2, 40}, {128, 1, 2, 0}, {128, 0, 1, 0}} {
		if got := copying(c.uncopied, c.others, c.replicas); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
