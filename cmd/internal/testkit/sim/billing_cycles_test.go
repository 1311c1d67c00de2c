//go:build integration

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/billing/statement"
)

// cycleQuota is the number of messages that each customer may publish in a cycle.
const cycleQuota = 12

// cycleCustomer is an account, with its client's own count of the messages that were accepted.
type cycleCustomer struct {
	id, key  string
	zone     *time.Location
	day      int
	signedUp time.Time
	batches  []publishedBatch
	plans    []planUse             // since the sign-up
	invoiced []statement.Statement // as the feed has delivered them
}

// cycleAt computes the bounds of a cycle without package cycle, by walking through the calendar.
func (c *cycleCustomer) cycleAt(t time.Time) (start, end time.Time) {
	walk := func(from time.Time, days int) time.Time {
		for ; ; from = from.AddDate(0, 0, days) {
			endsShortMonth := from.Day() < c.day && from.AddDate(0, 0, 1).Day() == 1
			if from.Day() == c.day || endsShortMonth {
				return from
			}
		}
	}
	year, month, day := t.In(c.zone).Date()
	today := time.Date(year, month, day, 0, 0, 0, 0, c.zone)
	return walk(today, -1), walk(today.AddDate(0, 0, 1), 1)
}

func (c *cycleCustomer) published(start, end time.Time) (n uint64) {
	for _, b := range c.batches {
		if !b.at.Before(start) && b.at.Before(end) {
			n += b.messages
		}
	}
	return n
}

// cyclesRun signs customers up on any day, lets them publish up to their quotas, and invoices them from the feed.
type cyclesRun struct {
	monthsRun
	customers []*cycleCustomer
	cursor    string
	exports   map[string]string // by month: the keys of its first final export
	sent      int
	refusals  int
}

func (r *cyclesRun) signUp() {
	zone, err := time.LoadLocation(billingZones[r.rng.IntN(len(billingZones))])
	r.Must(err)
	c := &cycleCustomer{id: fmt.Sprint("customer", len(r.customers)), zone: zone, signedUp: time.Now()}
	c.day = []int{c.signedUp.In(zone).Day(), 1 + r.rng.IntN(31), 29 + r.rng.IntN(3)}[r.rng.IntN(3)]
	r.call("POST", "/accounts", fmt.Sprintf(`{"id":%q,"plan":"small","timezone":%q,"billingDay":%d}`, c.id, zone, c.day), nil)
	r.call("POST", "/accounts/"+c.id+"/apps", fmt.Sprintf(`{"id":%q}`, c.id), nil)
	var created struct{ Key string }
	r.call("POST", "/apps/"+c.id+"/keys", "{}", &created)
	c.plans = []planUse{{plan: "small"}}
	c.key, r.customers = created.Key, append(r.customers, c)
	r.note("%s signs up on %v with billing day %d in %v", c.id, c.signedUp.UTC(), c.day, zone)
}

// publishAll lets each client publish a batch, and repeat it up to twice as if the response had been lost.
func (r *cyclesRun) publishAll() {
	for _, c := range r.customers {
		messages := make([]string, 1+r.rng.IntN(9))
		r.sent++
		for i := range messages {
			messages[i] = fmt.Sprintf(`{"id":"batch%d:%d","data":"x"}`, r.sent, i)
		}
		post := func() error {
			_, err := r.Call("POST", r.URL("/channels/room/messages?key="+c.key), "["+strings.Join(messages, ",")+"]")
			return err
		}
		used := c.published(c.cycleAt(time.Now()))
		err := post()
		refused := err != nil && strings.Contains(err.Error(), "has used its quota")
		if refused != (used >= cycleQuota) {
			r.violate("on %v, %s has published %d of %d messages in its cycle, and gets the error %v", time.Now().UTC(), c.id, used, cycleQuota, err)
		}
		if refused {
			r.refusals++
			continue
		}
		r.Must(err)
		c.batches = append(c.batches, publishedBatch{messages: uint64(len(messages)), at: time.Now()})
		for range r.rng.IntN(3) {
			_ = post() // the batch may have used up the quota
		}
	}
	time.Sleep(usageSettled)
}

func (r *cyclesRun) changePlan(c *cycleCustomer) {
	time.Sleep(recordingDelay) // for a sign-up
	next := planUse{[]string{"small", "other"}[len(c.plans)%2], time.Now()}
	r.call("PATCH", "/accounts/"+c.id, fmt.Sprintf(`{"plan":%q}`, next.plan), nil)
	c.plans = append(c.plans, next)
	time.Sleep(recordingDelay)
}

func (r *cyclesRun) restartAt(at time.Time) {
	r.kill()
	time.Sleep(time.Until(at))
	r.Start()
}

// passDays restarts early in a minute, so that no message is near the bound of a cycle.
func (r *cyclesRun) passDays(days int) {
	r.restartAt(time.Now().Add(time.Duration(days)*billingDay + time.Duration(1+r.rng.IntN(24*60))*time.Minute).Truncate(time.Minute))
	time.Sleep(usageSettled)
}

// crossBoundary publishes on both sides of the end of a customer's cycle, without a restart in between.
func (r *cyclesRun) crossBoundary() {
	_, end := r.customers[r.rng.IntN(len(r.customers))].cycleAt(time.Now().Add(time.Minute))
	r.restartAt(end.Add(-30 * time.Second))
	r.publishAll()
	time.Sleep(time.Until(end) + 2*time.Second)
}

func (r *cyclesRun) readFeed() {
	for more := true; more; {
		var page statement.Feed
		r.call("GET", fmt.Sprintf("/statements/feed?limit=%d&cursor=%s", 1+r.rng.IntN(3), r.cursor), "", &page)
		r.cursor, more = page.Cursor, page.More
		for _, s := range page.Statements {
			c := r.customers[slices.IndexFunc(r.customers, func(c *cycleCustomer) bool { return c.id == s.Account })]
			c.invoiced = append(c.invoiced, s)
		}
	}
}

// checkExports checks that a final month never changes, and returns the number of statements in all months.
func (r *cyclesRun) checkExports() (statements int) {
	for month := monthEnd.AddDate(0, -2, 0); month.Before(time.Now()); month = month.AddDate(0, 1, 0) {
		var list statement.List
		name, keys := month.Format("2006-01"), ""
		r.call("GET", "/statements?month="+name, "", &list)
		for _, s := range list.Statements {
			keys += " " + s.Key
		}
		if first, wasFinal := r.exports[name]; wasFinal && (keys != first || !*list.Final) {
			r.violate("%s was final with [%s], and now has [%s] and %d pending cycles", name, first, keys, list.Pending)
		}
		if *list.Final {
			r.exports[name] = keys
		}
		statements += len(list.Statements)
	}
	return statements
}

// checkInvoices checks that the feed has delivered each cycle since the sign-up once, and that they add up to the client's count.
func (r *cyclesRun) checkInvoices(c *cycleCustomer) {
	next, billed := c.signedUp.Truncate(time.Minute), uint64(0)
	for _, s := range c.invoiced {
		_, end := c.cycleAt(next)
		got, want := s.Rows[0].Messages.Total, c.published(next, end)
		if !s.Start.Equal(next) || !s.End.Equal(end) || got != want || !s.Complete {
			r.violate("%s has %d messages from %v to %v and the gaps %v, want %d from %v to %v", s.Key, got, s.Start, s.End, s.Gaps, want, next.UTC(), end.UTC())
		}
		r.checkPeriodsAddUp(&s)
		r.checkPeriods(&s, c.plans, c.batches)
		next, billed = s.End, billed+got
	}
	if want := c.published(c.signedUp, time.Now()); billed != want {
		r.violate("the statements of %s add up to %d messages, but its client has counted %d", c.id, billed, want)
	}
}

func TestBillingOfCustomersWithTheirOwnCycles(t *testing.T) {
	t.Parallel()
	for i := range *billingSeeds {
		seed := uint64(*first + i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runCycles(t, seed) })
	}
}

func runCycles(t *testing.T, seed uint64) {
	r := &cyclesRun{exports: map[string]string{}}
	r.rng = random(seed, 3)
	nodetest.Run(t, nodetest.Options{Configure: func(cfg *config.Config) {
		cfg.Apps = nil
		if seed%2 == 0 {
			cfg.Meter.MemoryBytes = 1 // past usage moves to files
		}
	}}, func(c *nodetest.Cluster) {
		r.App = c.App()
		for _, plan := range []string{"small", "other"} {
			r.call("POST", "/plans", fmt.Sprintf(`{"id":%q,"monthlyMessages":{"hard":%d}}`, plan, cycleQuota), nil)
		}
		for step := range 15 {
			if step%3 == 2 {
				r.crossBoundary()
			} else {
				r.passDays(r.rng.IntN(9))
			}
			r.checkExports()
			if step%3 == 0 {
				r.signUp()
			}
			r.changePlan(r.customers[step%len(r.customers)])
			r.publishAll()
			r.readFeed()
		}
		r.passDays(32)
		r.readFeed()
		delivered := 0
		for _, customer := range r.customers {
			r.checkInvoices(customer)
			delivered += len(customer.invoiced)
		}
		if exported := r.checkExports(); exported != delivered {
			r.violate("the months have %d statements, but the feed has delivered %d", exported, delivered)
		}
		c.T.Logf("%d statements, %d batches, %d refused by a quota", delivered, r.sent, r.refusals)
		r.report(c.T)
	})
}
