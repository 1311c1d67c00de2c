package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"innkeeper/cluster"
	"innkeeper/cluster/clock"
)

// describeClocks summarizes the clock offsets that a node has measured. It returns "" if there are none.
func describeClocks(s cluster.Status) string {
	var wrong []string
	var largest time.Duration
	measured := false
	for _, m := range s.Members {
		if m.ClockOffsetMs == nil {
			continue
		}
		offset := time.Duration(*m.ClockOffsetMs) * time.Millisecond
		measured, largest = true, max(largest, offset.Abs())
		if offset.Abs() > clock.WarnAbove {
			direction := "ahead"
			if offset < 0 {
				direction = "behind"
			}
			wrong = append(wrong, fmt.Sprintf("%s is %v %s", cmp.Or(m.Name, m.Node), offset.Abs().Round(100*time.Millisecond), direction))
		}
	}
	list := strings.Join(slices.Compact(wrong), ", ")
	switch {
	case s.ClocksDisagree:
		return fmt.Sprintf("NO MAJORITY AGREES (largest offset %v), so expiry is delayed; check time synchronization (NTP) on all nodes", largest)
	case list != "":
		return "WRONG: " + list + "; check time synchronization (NTP) there"
	case !measured:
		return ""
	}
	return fmt.Sprintf("synchronized, largest offset %v", largest)
}
