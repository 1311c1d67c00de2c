package cli

import (
	"strings"
	"testing"
)

func TestWarnOfUndelivered(t *testing.T) {
	for response, want := range map[string]string{
		``: "",
		`{"undelivered":[{"rule":"a","events":5}]}`:   "warning: rule a did not deliver at least 5 of its events",
		`{"undelivered":[{"rule":"a","channels":2}]}`: "warning: rule a did not deliver the last events for at least 2 of its channels",
		`{"undelivered":[{"rule":"a"}]}`:              "warning: rule a may not have delivered its last events",
	} {
		var out strings.Builder
		warnOfUndelivered(&out, []byte(response))
		if got, _, _ := strings.Cut(out.String(), ";"); got != want {
			t.Errorf("%s: got %q, want %q", response, got, want)
		}
	}
}
