package cli

import (
	"strings"
	"testing"

	"innkeeper/cluster"
)

func TestDescribeClocks(t *testing.T) {
	status := func(disagree bool, offsetMs *int64) cluster.Status {
		return cluster.Status{ClocksDisagree: disagree, Members: []cluster.MemberStatus{{Node: "down"}, {Node: "n1", Name: "fra-1", ClockOffsetMs: offsetMs}}}
	}
	for want, s := range map[string]cluster.Status{
		"":                                  status(false, nil),
		"synchronized, largest offset 12ms": status(false, new(int64(-12))),
		"WRONG: fra-1 is 2h0m0s ahead":      status(false, new(int64(7_199_999))),
		"WRONG: fra-1 is 1.5s behind":       status(false, new(int64(-1500))),
		"NO MAJORITY AGREES":                status(true, new(int64(60_000))),
	} {
		if got := describeClocks(s); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
