package wholenode

import (
	"encoding/json"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/aged"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/usage"
)

func TestAgedClusterReportsEveryMonth(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		months := c.Age(aged.Options{Customers: aged.Busy("old%d", 2), Until: time.Now().Add(-100 * time.Minute)}).Months["old1"]
		operator := c.App()
		messages := func(period string) uint64 {
			answer, err := operator.Admin("GET", "/v1/usage?account=account-of-old1&"+period, "")
			operator.Must(err)
			var report usage.Report
			operator.Must(json.Unmarshal([]byte(answer), &report))
			if len(report.Rows) != 2 || report.Rows[0].Messages != report.Rows[1].Messages {
				c.T.Fatalf("%s: %s", period, answer)
			}
			return report.Rows[0].Messages.Total
		}
		for start, row := range months {
			if got, want := messages("month="+meter.Month.ID(start)), row.Counters.Messages(); got != want || want == 0 {
				c.T.Errorf("%s has %d messages, want %d", meter.Month.ID(start), got, want)
			}
		}
		const cut = "1999-12-30T07:37Z" // both parts need days, hours, quarter hours and minutes
		if parts, whole := messages("start=1999-12&end="+cut)+messages("end=1999-12&start="+cut), messages("month=1999-12"); parts != whole || len(months) < 12 {
			c.T.Errorf("the parts of the last of %d months have %d messages, want %d", len(months), parts, whole)
		}
	})
}

func TestStatusWarnsBeforeUsageFillsTheDisk(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		n := c.Nodes[0]
		n.Files.SetSize(8e6)
		n.Files.SetFree(2e6)
		c.Age(aged.Options{Customers: aged.Busy("old%d", 10), Age: 48 * time.Hour})
		c.App().AwaitStatus("usage_fills_disk", true)
		n.Files.SetSize(8e9)
		n.Files.SetFree(2e9)
		time.Sleep(10 * time.Minute)
		c.App().AwaitStatus("usage_fills_disk", false)
	})
}
