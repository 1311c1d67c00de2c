package diagnosis

import (
	"fmt"
	"time"

	"innkeeper/transport/admin"
)

func (a *assessment) usage() {
	for _, m := range a.Summary.Members {
		if m.Figures == nil {
			continue
		}
		if growth := m.Figures.UsageGrowth; growth > 0 {
			a.add(usageFillsDisk, admin.Problem{
				Node: m.Node, Summary: "usage statistics will fill the disk of " + a.node(m.Node),
				Detail: fmt.Sprintf("they will grow by about %d MB within 30 days, and %d MB are free", growth/1e6, m.Figures.DiskFree/1e6),
				Remedy: "enlarge the volume, or lower meter.minutes and meter.hours",
			})
		}
		if cause := m.Figures.StatementsDelayed; cause != "" {
			a.add(statementsDelayed, admin.Problem{
				Node: m.Node, Summary: "billing statements are overdue", Detail: cause,
				Remedy: "resolve any other problem with usage, and check the log of " + a.node(m.Node) + "; it retries automatically",
			})
		}
		if ms := m.Figures.UsageAheadMs; ms != 0 {
			a.add(usageMisdated, admin.Problem{
				Node: m.Node, Summary: "the clock is behind the recorded usage",
				Detail: "new usage is dated " + time.UnixMilli(ms).UTC().Format(time.RFC3339) + " until the clock reaches that time",
				Remedy: "correct the clock; if it is right, check the bills that are marked as incomplete",
			})
		}
	}
}
