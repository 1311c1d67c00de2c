package wholenode

import (
	"encoding/csv"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/transport/billing/statement"
)

// exportedPeriods writes each row of an export as SCOPE:PLAN=MESSAGES/PEAK.
func (a billedApp) exportedPeriods(path string) string {
	table, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(a.control("GET", path+"&rows=periods&format=csv", ""), "\ufeff"))).ReadAll()
	a.Must(err)
	var rows []string
	for _, row := range table[1:] {
		cell := func(column string) string { return row[slices.Index(table[0], column)] }
		rows = append(rows, fmt.Sprintf("%s:%s=%s/%s", cell("scope"), cell("plan"), cell("messages"), cell("peak_channels")))
	}
	return strings.Join(rows, " ")
}

func (a billedApp) expectPeriods(path, want string) {
	a.T.Helper()
	a.Eventually("the export has the periods", func() error {
		if got := a.exportedPeriods(path); got != want {
			return fmt.Errorf("%s has %q, want %q", path, got, want)
		}
		return nil
	})
}

func TestRunningCycleHasThePeriodsOfItsStatement(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.control("POST", "/plans", `{"id":"pro"}`)
		a.control("POST", "/plans", `{"id":"free"}`)
		a.restartAt("2000-01-03 12:07:00")
		a.signUp(`"plan":"pro"`, "shop")
		a.send("room", 20)
		a.restartAt("2000-01-03 12:20:00")
		a.send("room", 2)
		a.changePlan("free")
		a.send("room", 3)

		const want = "period:pro=22/20 period:free=3/3"
		const month, sinceSignUp = "/usage?account=acme&month=2000-01", "/usage?account=acme&start=2000-01-03T12:07Z&end=2000-01"
		a.expectPeriods(month, want) // in the quarter hour of the change
		a.expectPeriods(sinceSignUp, want)
		a.expectPeriods("/usage?account=acme&start=2000-01-03T12:11Z&end=2000-01", "period:pro=2/2 period:free=3/3")
		const partOfQuarter = "account=acme&start=2000-01-03T12:18Z&end=2000-01"
		a.expectPeriods("/usage?"+partOfQuarter, "account:free=5/3")
		a.Expect(a.report(partOfQuarter + "&rows=periods").Rows[0].PeriodsUnavailable, "only a part of the quarter hour")

		a.restartAt("2000-01-20 12:00:00") // the minutes have expired
		a.expectPeriods(sinceSignUp, want)
		a.control("PATCH", "/accounts/acme", `{"plan":"pro"}`)
		if got := a.exportedPeriods(month); got != want+" period:pro=0/0" {
			c.T.Errorf("right after a change, the export has %q", got)
		}

		a.restartAt("2000-02-02 12:00:00")
		a.expectStatements("/accounts/acme/statements", "20000201T0000Z-1-1=25")
		a.expectPeriods("/accounts/acme/statements?month=2000-01", want+" period:pro=0/0")
		a.expectPeriods(sinceSignUp, want+" period:pro=0/0")
		if plain := a.control("GET", month, ""); strings.Contains(plain, "periods") || strings.Contains(plain, "range") {
			c.T.Errorf("a report has fields that were not requested: %s", plain)
		}
	})
}

func TestRangesCoverOnlyTheRequestedPeriod(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.restartAt("2000-01-03 18:25:00")
		a.signUp(`"timezone":"Asia/Kolkata","billingDay":4`, "shop")
		for range 6 {
			a.send("room", 7)
			time.Sleep(20 * time.Second)
		}
		expect := func(bounds string, least int64, meanFrom, meanTo float64) {
			c.T.Helper()
			got := a.report("account=acme&ranges=true&" + bounds).Rows[0].Channels.Range
			if got.Min != least || got.Mean < meanFrom || got.Mean > meanTo {
				c.T.Errorf("%s has %+v, want a minimum of %d and a mean from %v to %v", bounds, *got, least, meanFrom, meanTo)
			}
		}
		// The hours before the sign-up do not lower the mean.
		if got := a.report("account=acme&ranges=true&start=2000-01-03T00:00Z&end=2000-01-03T18:30Z").Rows[0].Channels.Range; got.Mean < 6 {
			c.T.Errorf("the day of the sign-up has %+v, want a mean of about 7", *got)
		}
		a.restartAt("2000-01-03 19:30:00")
		time.Sleep(usageCommitted) // the outage is recorded with the first usage after it
		expect("start=2000-01-03T18:26Z&end=2000-01-03T18:27Z", 7, 7, 7)
		expect("start=2000-01-03T18:26Z&end=2000-01-03T19:26Z", 7, 7, 7) // the node was down for the rest
	})
}

func TestStatementsNameTheCurrentCustomer(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.control("POST", "/accounts", `{"id":"acme"}`)
		expect := func(incarnation int) {
			c.T.Helper()
			var list statement.List
			a.decode(a.control("GET", "/accounts/acme/statements", ""), &list)
			if list.Current.Incarnation != incarnation {
				c.T.Errorf("the current cycle is %+v, want the incarnation %d", *list.Current, incarnation)
			}
		}
		time.Sleep(5 * time.Second) // an account that the leader has never recorded has no statements
		a.control("DELETE", "/accounts/acme", "")
		expect(1) // the ID has not been reused yet
		a.control("POST", "/accounts", `{"id":"acme"}`)
		expect(2)
	})
}

func TestDurationsOfTokensCanHaveDays(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.control("POST", "/accounts", `{"id":"acme"}`)
		var token struct{ Created, Expires int64 }
		a.decode(a.control("POST", "/accounts/acme/tokens", `{"duration":"30d"}`), &token)
		if got := time.Duration(token.Expires-token.Created) * time.Millisecond; got != 30*24*time.Hour {
			c.T.Errorf("the token lasts %v, want 30 days", got)
		}
	})
}
