package controlapi

import (
	"context"
	"net/http"

	"innkeeper/cmd/node/internal/apps/api"
	"innkeeper/transport/admin/dashboard"
	"innkeeper/transport/billing/accounts"
	"innkeeper/transport/billing/portal"
	"innkeeper/transport/billing/statement"
	"innkeeper/transport/billing/usage"
	"innkeeper/transport/errcode"
)

func (a *API) newUsage() *usage.Service {
	view, accounting := a.cfg.View, a.cfg.Accounting
	return &usage.Service{
		Log: view.Log, Archive: accounting.Meter.Archive, Retention: accounting.Retention, Retained: accounting.Budget.Retained, Clock: view.Clock,
		Book: accounting.Attributions.Book, Current: accounting.Customers,
		Stored: func(ctx context.Context, apps []string) (map[string]int64, bool) {
			return a.cfg.Monitor.Relay.StoredBytes(ctx, view.OtherCoreNodes(), apps)
		},
	}
}

// IssueStatements stores the statements that are due while this node leads, until ctx ends.
func (a *API) IssueStatements(ctx context.Context) {
	view := a.cfg.View
	issuer := &statement.Issuer{
		Usage: a.usage, Leads: view.Leads, Limits: a.cfg.Accounting.Customers.LimitsWithPlan,
		Delay: &a.cfg.Accounting.StatementDelay, Logger: a.env.Logger,
	}
	issuer.Run(ctx)
}

// Portal returns the handler of the routes that customers call with an account token.
func (a *API) Portal() http.Handler {
	view, customer := a.cfg.View, api.NewCustomer(a.resources())
	return portal.New(portal.Config{
		Tokens: &accounts.Tokens{Log: view.Log, Records: a.cfg.Catalog.Accounts, Clock: view.Clock},
		Ops:    map[string]portal.Op{"usage": a.usage.GetOwn, "statements": a.statements.ListOwn, "stats": customer.OwnStats, "limits": customer.OwnLimits},
		Page:   dashboard.Customer(portal.Prefix), Logger: a.env.Logger,
		Current: func() *errcode.Error { return view.Standing().Current() },
	})
}
