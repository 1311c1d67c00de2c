package activeset

import (
	"maps"
	"slices"
	"testing"
	"time"
)

func TestValuesExpireUnlessUsedOrBusy(t *testing.T) {
	var set Set[bool]
	var idle, used, busy Member
	set.Use("idle", false, &idle)
	set.Use("busy", true, &busy)
	now := time.Unix(1000, 0)
	expect := func(after time.Duration, want ...string) {
		t.Helper()
		now = now.Add(after)
		set.Use("used", false, &used)
		set.Expire(now, func(isBusy bool) bool { return isBusy })
		if got := slices.Sorted(maps.Keys(maps.Collect(set.All))); !slices.Equal(got, want) || len(set.entries) != len(want) {
			t.Errorf("the set has %q in %d entries, want %q", got, len(set.entries), want)
		}
	}
	expect(0, "busy", "idle", "used")
	expect(Linger-1, "busy", "idle", "used")
	expect(1, "busy", "used")
	set.Use("idle", false, &idle)
	expect(Linger, "busy", "idle", "used")
}
