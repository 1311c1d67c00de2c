package delivery

import (
	"context"
	"slices"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/terms"
)

// WebhookRules returns the rules of an app's Pusher webhooks.
func (d *Delivery) WebhookRules(app *definition.App) []terms.WebhookRule {
	return d.Webhooks.Rules(app.ID, app.Dialects.Pusher)
}

// lead starts or stops the dispatcher. A leader has caught up, so the rules of Pusher webhooks have their final IDs before it starts.
func (d *Delivery) lead(leads bool) {
	if leads || d.cfg.View.Lease.CaughtUp() {
		d.serveAgain(d.Webhooks.CatchUp())
	}
	d.Dispatcher.Lead(leads)
	d.Webhooks.Wake()
}

// webhooksChanged receives the changes of pusherhooks.Table.
func (d *Delivery) webhooksChanged(changes tables.Changes) {
	d.serveAgain(slices.Collect(changes.Keys))
}

func (d *Delivery) serveAgain(apps []string) {
	if len(apps) == 0 {
		return
	}
	affected, err := d.Rules.Update(apps)
	if err != nil {
		d.env.Logger.Error("some rules could not be activated", "err", err)
	}
	if len(affected) > 0 {
		d.local.host.ReconfigureApps(affected)
	}
}

// beforeDroppingCursors implements events.Config.Settled. The identity of a removed webhook must go before its cursor. Otherwise the next
// webhook would inherit that identity without the cursor, and receive old events.
func (d *Delivery) beforeDroppingCursors(ctx context.Context) error {
	if err := d.source.settled(ctx); err != nil {
		return err
	}
	return d.Webhooks.Record(ctx)
}
