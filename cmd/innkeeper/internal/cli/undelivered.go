package cli

import (
	"encoding/json"
	"fmt"
	"io"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// warnOfUndelivered prints what the rules of a deleted app have not delivered. The response is empty if there is nothing.
func warnOfUndelivered(out io.Writer, response []byte) {
	var report struct {
		Undelivered []struct {
			Rule             string
			Events, Channels int
		}
	}
	if json.Unmarshal(response, &report) != nil {
		return
	}
	for _, u := range report.Undelivered {
		what := "may not have delivered its last events"
		if u.Events > 0 {
			what = fmt.Sprintf("did not deliver at least %d of its events", u.Events)
		} else if u.Channels > 0 {
			what = fmt.Sprintf("did not deliver the last events for at least %d of its channels", u.Channels)
		}
		fmt.Fprintf(out, "warning: rule %s %s; make its receiver treat all of the app's channels as vacated\n", terminal.Printable(u.Rule), what)
	}
}
