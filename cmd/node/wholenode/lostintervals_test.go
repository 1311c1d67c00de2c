package wholenode

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cluster/wire"
	"innkeeper/cmd/internal/testkit/aged"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
	"innkeeper/transport/admin"
	"innkeeper/transport/billing/meter"
)

// loseMonth loses one month of one series, as if a large cluster had stored it in another file than the other series.
func (a billedApp) loseMonth(series string, month time.Month) {
	time.Sleep(usageCommitted)
	a.addMissingFile(a.removeFromPack(series, time.Date(2000, month, 1, 0, 0, 0, 0, time.UTC).UnixMilli()))
	a.acceptLoss(meter.Month)
}

// removeFromPack removes a month of a series from its pack, and returns it as a row of meter.TableRows.
func (a billedApp) removeFromPack(series string, startMs int64) meter.Stored {
	for _, pack := range a.backedUpRows(meter.TablePacks) {
		rest, ofMonth := strings.CutPrefix(pack.Key, fmt.Sprintf("y/%013d/", startMs))
		term, _, _ := strings.Cut(rest, "/")
		r := wire.Reader{Rest: pack.Value}
		_, _ = r.Uvarint(), r.Uvarint() // the hash bucket
		for ofMonth && len(r.Rest) > 0 && r.Err == nil {
			before := pack.Value[:len(pack.Value)-len(r.Rest)]
			name, row := r.Text(), r.Text()
			if name == series {
				a.restartWithRow(raftstore.Put{Table: meter.TablePacks, Key: pack.Key, Value: slices.Concat(before, r.Rest)}, aged.Term)
				return meter.Stored{Key: fmt.Sprintf("y/%s/%013d/%s", series, startMs, term), Value: []byte(row)}
			}
		}
	}
	a.Fatalf("no pack has the month of %s that starts at %d", series, startMs)
	return meter.Stored{}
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
