package wholenode

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/aged"
	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestAcceptedLossBecomesAGap(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		c.Age(aged.Options{Customers: aged.Busy("old%d", 1), Minutes: time.Hour, Hours: 24 * time.Hour})
		a := c.Demo()
		loseFiles := func(node int) {
			files, _ := filepath.Glob(filepath.Join(c.Nodes[node].Config.Node.DataDir, "usage", "*-*"))
			for _, file := range files {
				a.Must(os.Remove(file))
			}
		}
		expect := func(method, path string, parts ...string) {
			text, err := a.Admin(method, path, "")
			a.Must(err)
			a.Expect(strings.Join(strings.Fields(text), ""), parts...)
		}
		report := "/v1/usage?month=" + time.Now().UTC().AddDate(0, -7, 0).Format("2006-01")
		time.Sleep(15 * time.Second)
		loseFiles(0)
		verifiedBackup(a) // the node notices the loss, but the others have copies
		expect("POST", "/backup/accept-loss", `"lost":[]`)
		expect("GET", report, `"complete":true`)

		c.Nodes[2].Kill()
		time.Sleep(15 * time.Second)
		loseFiles(0)
		loseFiles(1)
		verifiedBackup(a)
		_, err := a.Admin("POST", "/backup/accept-loss", "")
		a.Refused(err, "does not answer")

		loseFiles(2)
		c.Start()
		time.Sleep(15 * time.Second)
		a.AwaitStatus("usage_damaged", true)
		expect("POST", "/backup/accept-loss", "usagebymonth")
		expect("GET", report, `"complete":false`, `"kind":"lost"`)
		expect("GET", "/v1/usage", `"complete":true`)
		a.AwaitStatus("usage_damaged", false)
		if missing := verifiedBackup(a).MissingUsage; len(missing) > 0 {
			a.Fatalf("the backup still lacks %q", missing)
		}
	})
}
