package cli

import (
	"encoding/json"
	"fmt"
	"io"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// warnOfAbandoned prints what the target of a deleted rule never receives. The response is empty if there is nothing.
func warnOfAbandoned(out io.Writer, rule string, response []byte) {
	var report struct {
		Abandoned struct{ Events, Occupied, Channels int }
	}
	if json.Unmarshal(response, &report) != nil {
		return
	}
	left, rule := report.Abandoned, terminal.Printable(rule)
	if left.Events > 0 {
		fmt.Fprintf(out, "warning: rule %s did not deliver %d of its events\n", rule, left.Events)
	}
	if left.Channels > 0 {
		fmt.Fprintf(out, "warning: rule %s did not deliver the last events for at least %d of its channels\n", rule, left.Channels)
	}
	if left.Occupied > 0 {
		fmt.Fprintf(out, "warning: rule %s will not report the end of %d of its occupied channels; stop their jobs yourself\n", rule, left.Occupied)
	}
}
