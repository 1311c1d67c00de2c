package monitor

import "testing"

func TestOnlyConsecutiveIncreasesLast(t *testing.T) {
	var counter increase
	for i, sample := range []struct {
		value  uint64
		lasted bool
	}{{5, false}, {6, false}, {6, false}, {7, false}, {8, false}, {9, true}, {10, true}, {10, false}} {
		if counter.observe(sample.value); counter.lasted(3) != sample.lasted {
			t.Errorf("sample %d: lasted is %v", i, !sample.lasted)
		}
	}
}
