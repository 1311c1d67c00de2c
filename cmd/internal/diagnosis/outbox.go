package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"innkeeper/transport/admin"
)

// stalledOutboxes reports each stalled outbox once, with the greatest age and the most detailed cause that any node knows.
func (a *assessment) stalledOutboxes() {
	var stalls []admin.OutboxStall
	for _, m := range a.Summary.Members {
		if m.Figures == nil {
			continue
		}
		for _, s := range m.Figures.Stalls {
			i := slices.IndexFunc(stalls, func(known admin.OutboxStall) bool { return known.App == s.App && known.ID == s.ID })
			if i < 0 {
				stalls = append(stalls, s)
				continue
			}
			known := &stalls[i]
			if s.AgeMs > known.AgeMs {
				known.Row, known.AgeMs = s.Row, s.AgeMs
			}
			if len(s.Cause) > len(known.Cause) {
				known.Cause = s.Cause
			}
		}
	}
	for _, s := range stalls {
		problem := admin.Problem{
			App: s.App, Summary: fmt.Sprintf("outbox %s of app %s is stalled", s.ID, s.App), Remedy: "remove the cause, or correct or delete the row",
		}
		if s.Cause == "" {
			problem.Remedy = "if that lasts, spread the rows over more partitions and channels, and check the load of the database and its link"
		}
		age := (time.Duration(s.AgeMs) * time.Millisecond).Round(time.Second)
		detail := fmt.Sprintf("row %s has waited for %v; %s", s.Row, age, cmp.Or(s.Cause, "the outbox has a backlog"))
		problem.Detail = strings.Join(strings.Fields(detail), " ")
		a.addForApp(outboxStalled, problem)
	}
}
