package accounting

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/billing/accounts"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/quota"
	"innkeeper/transport/control/paging"
	"innkeeper/transport/limits"
)

// Customers is the current state of all apps and accounts. It implements attribution.Source and api.Accounts.
type Customers struct {
	Index        *apps.Index
	Incarnations *tenancy.Records
	Records      *accounts.Records

	view         *clusterview.View
	limits       *quota.Enforcer
	logger       *slog.Logger
	attributions *attribution.Writer
}

func (c *Customers) incarnations() meter.Incarnations {
	return meter.Incarnations{
		App:     func(id string) int { return c.Incarnations.Of(id).Incarnation() },
		Account: func(id string) int { return c.Records.Of(id).Incarnation() },
	}
}

// Observe implements attribution.Source. A creation stores the plan first and a deletion removes it last, so it reads the plan both before
// and after the rest.
func (c *Customers) Observe(s attribution.Subject) (attribution.Entry, bool) {
	if s.Kind == attribution.Account {
		return c.observeAccount(s.ID), true
	}
	plan := c.limits.PlanOf(limits.AppScope(s.ID))
	app := c.Index.App(s.ID)
	account := c.Index.AccountOf(s.ID)
	exists, record := c.Index.HasApp(s.ID), c.Incarnations.Of(s.ID)
	e := attribution.Entry{Incarnation: record.Incarnation(), Name: cmp.Or(app.Name, s.ID), Plan: plan, AtMs: app.CreatedMs}
	if !exists || record.State == tenancy.Removing {
		e.Ended, account = true, cmp.Or(record.Account, authority.DefaultAccount)
		if record.State == tenancy.Idle {
			e.Incarnation--
		}
	} else if account != c.Index.AccountOf(s.ID) { // it was created during this call
		return c.Observe(s)
	}
	e.Plan = cmp.Or(e.Plan, c.limits.PlanOf(limits.AppScope(s.ID)))
	e.Account = meter.Account{ID: account, Incarnation: c.Records.Of(account).Incarnation()}
	return e, e.Incarnation > 0
}

func (c *Customers) observeAccount(id string) attribution.Entry {
	plan := c.limits.PlanOf(limits.AccountScope(id))
	r := c.Records.Of(id)
	plan = cmp.Or(plan, c.limits.PlanOf(limits.AccountScope(id)))
	e := attribution.Entry{Incarnation: r.Incarnation(), Name: r.Name, Plan: plan, AtMs: r.CreatedMs, Ended: r.State == accounts.Implicit || r.State == accounts.Deleting}
	if r.State == accounts.Deleting || r.CreatedMs != 0 {
		return e
	}
	first := true
	for id := range c.AppsOf(id) { // it is as old as its oldest app, whose age may be unknown
		app := c.Index.App(id)
		if first || app.CreatedMs < e.AtMs {
			e.AtMs = app.CreatedMs
		}
		if e.Ended, first = false, false; e.AtMs == 0 {
			break
		}
	}
	return e
}

// Apps implements attribution.Source.
func (c *Customers) Apps() iter.Seq[string] {
	return func(yield func(string) bool) {
		for app := range c.Index.Directory().Apps("") {
			if !yield(app) {
				return
			}
		}
		rows, _ := c.view.Log.Rows(tenancy.Table) // once per term or reload
		tables.Changes{Written: rows}.Keys(yield)
	}
}

// AppsOf yields the apps of an account in order.
func (c *Customers) AppsOf(account string) iter.Seq[string] {
	return c.Index.Directory().AppsOf(account, "")
}

// Accounts implements attribution.Source.
func (c *Customers) Accounts(after string) iter.Seq[string] {
	return paging.Merge(c.Index.Directory().Accounts, func(after string) iter.Seq[string] { return accounts.Explicit(c.view.Log, after) })(after)
}

// Reserved implements api.Accounts.
func (c *Customers) Reserved(account string) iter.Seq2[string, tenancy.State] {
	return func(yield func(string, tenancy.State) bool) {
		for _, app := range c.Incarnations.Reserved() {
			if r := c.Incarnations.Of(app); r.Account == account && r.Reserved() && !yield(app, r.State) {
				return
			}
		}
	}
}

// CatchUp implements api.Accounts.
func (c *Customers) CatchUp() { c.view.Tables.Update() }

const (
	// recordingTimeout covers a failover.
	recordingTimeout = 10 * time.Second
	recordingPoll    = 50 * time.Millisecond
)

// AwaitRecorded implements api.Accounts.
func (c *Customers) AwaitRecorded(ctx context.Context, scope limits.Scope) {
	ctx, cancel := context.WithTimeout(ctx, recordingTimeout)
	defer cancel()
	poll := time.NewTicker(recordingPoll)
	defer poll.Stop()
	for c.CatchUp(); c.attributions.PlanPending(scopeSubject(string(scope))); {
		if !sleep.Until(ctx, poll.C) {
			c.logger.Warn("the usage records do not have the latest plan yet, so exports can show the previous one after this deletion", "scope", scope)
			return
		}
	}
}

// subjectOf returns the app or account that a row describes, for the tables that Observe depends on.
var subjectOf = map[string]func(key string) attribution.Subject{
	authority.TableApps: appSubject,
	tenancy.Table:       appSubject,
	accounts.Table:      func(key string) attribution.Subject { return attribution.Subject{Kind: attribution.Account, ID: key} },
	quota.Table:         scopeSubject,
	attribution.Table: func(key string) attribution.Subject { // a former leader's entry may arrive late
		s, _ := attribution.SubjectOf(key)
		return s
	},
}

func scopeSubject(key string) attribution.Subject {
	return attribution.Subject{Kind: attribution.Kind(limits.Scope(key).Kind()), ID: limits.Scope(key).ID()}
}

func appSubject(key string) attribution.Subject {
	return attribution.Subject{Kind: attribution.App, ID: key}
}

// TableChanged must be called after a table was applied, so that the leader records the attributions that have changed.
func (a *Accounting) TableChanged(table string, changes tables.Changes) {
	subject := subjectOf[table]
	if subject == nil {
		return
	}
	if changes.Complete {
		a.Attributions.ChangedAll()
		return
	}
	for key := range changes.Keys {
		if s := subject(key); s.Kind == attribution.App || s.Kind == attribution.Account {
			a.Attributions.Changed(s)
		}
	}
}
