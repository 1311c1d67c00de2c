package cli

import (
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/usage"
)

func TestEachGapIsPrintedOnce(t *testing.T) {
	failure, restore := usage.Gap{Kind: coverage.Unreported}, usage.Gap{Kind: coverage.Restored}
	var out strings.Builder
	warnOfGaps(terminal.Env{Stderr: &out}, []usage.Gap{failure, restore, {Kind: coverage.Unobserved}, failure, restore})
	if want := "note: " + failure.String() + "\nwarning: the figures are incomplete: " + restore.String() + "\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
