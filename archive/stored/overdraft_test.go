package stored

import (
	"math"
	"testing"
)

func TestOverdraftIsBounded(t *testing.T) {
	var o *overdraft
	for _, step := range []struct{ mib, want int }{{200, math.MaxInt}, {209, math.MaxInt}, {210, shortWrite}, {220, 0}, {100, math.MaxInt}, {120, 0}} {
		o = o.next(int64(step.mib)<<20, 80<<20)
		if o.below != step.want {
			t.Errorf("at %d MiB, writes below %d bytes are stored, want %d", step.mib, o.below, step.want)
		}
	}
}
