package resources

import "testing"

func TestMemoryIsTightOnlyNearTheLimit(t *testing.T) {
	const mb = 1 << 20
	for _, c := range []struct {
		limit, used int64
		want        bool
	}{{115 * mb, 60 * mb, false}, {115 * mb, 97 * mb, true}, {4000 * mb, 3400 * mb, false}, {4000 * mb, 3670 * mb, true}, {0, 97 * mb, false}} {
		if g, _ := Simulated(c.limit, c.used); g.Memory().Tight != c.want {
			t.Errorf("%d of %d MiB: tight is not %v", c.used/mb, c.limit/mb, c.want)
		}
	}
}
