package wholenode

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	levels "innkeeper/cluster/protocol"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin"
	"innkeeper/transport/billing/meter"
)

// loseMonth loses one month of one series, as if a large cluster had stored it in another file than the other series.
func (a billedApp) loseMonth(series string, month time.Month) {
	time.Sleep(usageCommitted)
	a.addMissingFile(a.removeRow(fmt.Sprintf("y/%s/%013d/", series, time.Date(2000, month, 1, 0, 0, 0, 0, time.UTC).UnixMilli())))
	a.acceptLoss(meter.Month)
}

func TestLostShareIsNotBilledToThePreviousAccount(t *testing.T) {
	fewDays := func(cfg *config.Config) { cfg.Meter.Hours, cfg.Meter.Days = 48*time.Hour, 48*time.Hour }
	nodetest.Run(t, nodetest.Options{Configure: fewDays}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.send("room", 3)
		a.restartAt("2000-02-10 12:00:00")
		a.control("POST", "/accounts", `{"id":"buyer"}`)
		a.control("PATCH", "/apps/shop", `{"accountId":"buyer"}`)
		a.restartAt("2000-03-10 12:00:00")
		a.send("room", 7)
		a.restartAt("2000-04-10 12:00:00")
		a.expectMessages("split=account&month=2000-03&account=buyer", "buyer/=7 buyer/shop=7")

		a.loseMonth("s/buyer/a/shop", time.March)
		a.expectMessages("split=account&month=2000-03&account=acme", "acme/=0")
		if a.report("split=account&month=2000-03&account=buyer").Complete {
			a.Fatalf("the buyer's report is complete without its share")
		}
		a.expectMessages("split=account&month=2000-01&account=acme", "acme/=3 acme/shop=3")
	})
}

// expectIntervals compares statistics with their IDs, which end with a question mark if they are lost.
func (a billedApp) expectIntervals(answer string, want ...string) {
	a.T.Helper()
	var list []struct {
		IntervalID string
		Lost       bool
	}
	a.decode(answer, &list)
	var got []string
	for _, e := range list {
		if e.Lost {
			e.IntervalID += "?"
		}
		got = append(got, e.IntervalID)
	}
	if !slices.Equal(got, want) {
		a.T.Errorf("the intervals are %v, want %v", got, want)
	}
}

func TestStatisticsMarkLostIntervals(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.restartAt("2000-01-10 12:00:00")
		a.signUp(`"name":"Acme"`, "shop")
		a.send("room", 3)
		a.restartAt("2000-02-10 12:00:00")
		a.send("room", 7)
		a.restartAt("2000-04-10 12:00:00")
		a.control("POST", "/accounts/acme/apps", `{"id":"later"}`)
		a.loseMonth("a/shop", time.January)
		usageInFiles(&c.Nodes[0].Config)
		a.restartAt("2000-04-11 12:00:00")
		time.Sleep(80 * time.Second) // the next compaction

		const months = "/stats?unit=month&end=2000-02"
		for path, want := range map[string]string{
			"/apps/shop" + months:                                 "2000-02 2000-01?",
			"/apps/shop" + months + "&limit=1":                    "2000-02",
			"/apps/shop" + months + "&limit=1&direction=forwards": "2000-01?",
			"/apps/shop" + months + "&start=2000-02":              "2000-02",
			"/apps/later" + months:                                "",
			"/accounts/acme" + months:                             "2000-02 2000-01",
			"/apps/shop/stats?unit=day&end=2000-01":               "2000-01-10", // the missing month does not prove that the app was idle
		} {
			a.expectIntervals(a.control("GET", path, ""), strings.Fields(want)...)
		}
		for _, version := range []string{"2", "3"} {
			answer, err := a.Call("GET", a.URL(months+"&v="+version+"&key="+a.Key), "")
			a.Must(err)
			a.expectIntervals(answer, "2000-02", "2000-01?")
		}
		chart, err := a.Admin("GET", "/meter?unit=month&app=shop", "")
		a.Must(err)
		var read struct{ Intervals []admin.MeterRow }
		a.Must(json.Unmarshal([]byte(chart), &read))
		if len(read.Intervals) < 2 || !read.Intervals[0].Lost || read.Intervals[1].Lost {
			a.Fatalf("the dashboard's chart must mark only January: %s", chart)
		}
	})
}

func TestOverdueStatementIsNotMarkedAsReissued(t *testing.T) {
	older := func(cfg *config.Config) {
		usageInFiles(cfg)
		cfg.Cluster.FeatureLevel = levels.Level6
	}
	nodetest.Run(t, nodetest.Options{Configure: older}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.send("room", 7)
		a.restartAt("2000-06-10 12:00:00")
		a.deleteFiles(meter.Month)
		c.Nodes[0].Config.Cluster.FeatureLevel = levels.Level7

		// January holds up the cursor, while May is issued and then lost.
		const may = "/accounts/acme/statements?month=2000-05"
		a.restartAt("2000-10-10 12:00:00")
		a.expectStatements(may, "20000601T0000Z-1-1=0")
		a.loseFiles(meter.Month)
		time.Sleep(time.Minute) // the next attempt
		if a.expectStatements(januaryStatements, "20000201T0000Z-1-1=7").Statements[0].Reissued {
			a.Fatalf("the first statement for January is marked as reissued")
		}
		if !a.expectStatements(may, "20000601T0000Z-1-2=0").Statements[0].Reissued {
			a.Fatalf("the second statement for May is not marked as reissued")
		}
	})
}
