package usagefiles

import (
	"fmt"
	"testing"
	"time"

	"innkeeper/transport/billing/meter"
)

func TestGrowthEndsWithTheRetention(t *testing.T) {
	end := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for days, want := range map[int]int64{1: 6*72 + 30*2, 10: 30 * 2, 80: 10 * 2, 200: 0} {
		var blocks []block
		for _, u := range []meter.Unit{meter.Minute, meter.Hour} {
			for at := end.AddDate(0, 0, -days); at.Before(end); at = at.Add(u.Window()) {
				if expiry := at.Add(u.Window() + meter.DefaultRetention[u]); expiry.After(end) {
					blocks = append(blocks, block{key: fmt.Sprintf("%d/%d/1/1/0/1/1", int(u), at.UnixMilli()), file: meter.BlockFile{ExpireMs: expiry.UnixMilli()}})
				}
			}
		}
		if got := predictGrowth(blocks, meter.DefaultRetention, end.Add(10*time.Minute), func(f []meter.BlockFile) float64 { return float64(len(f)) }); got != want {
			t.Errorf("after %d days: %d more files, want %d", days, got, want)
		}
	}
}
