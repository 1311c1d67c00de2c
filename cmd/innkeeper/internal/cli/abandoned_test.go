package cli

import (
	"strings"
	"testing"
)

func TestWarnOfAbandoned(t *testing.T) {
	for response, want := range map[string]string{
		``:                             "",
		`{"abandoned":{"events":5}}`:   "warning: rule a did not deliver 5 of its events\n",
		`{"abandoned":{"channels":2}}`: "warning: rule a did not deliver the last events for at least 2 of its channels\n",
		`{"abandoned":{"occupied":3}}`: "warning: rule a will not report the end of 3 of its occupied channels; stop their jobs yourself\n",
	} {
		var out strings.Builder
		warnOfAbandoned(&out, "a", []byte(response))
		if out.String() != want {
			t.Errorf("%s: got %q, want %q", response, out.String(), want)
		}
	}
}
