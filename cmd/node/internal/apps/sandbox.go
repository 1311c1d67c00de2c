package apps

import (
	"context"
	"encoding/json"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/channel/frame"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/billing/quota"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
)

// Sandbox creates and deletes the apps of the sandbox API. It implements rest.Authority.
type Sandbox struct {
	*authority.Authority
	Catalog *Catalog
	Limits  *quota.Enforcer
	Gateway *gateway.Gateway
}

// CreateApp implements rest.Authority.
func (a Sandbox) CreateApp(ctx context.Context, app *auth.App, fixtures []auth.ChannelFixture) error {
	change := definition.Change{Before: absent, After: definition.Resolve(definition.Sources{ID: app.ID, Row: app})}
	if problems := definition.Validate(change, a.Catalog.Apps.Claims, a.Catalog.cfg.View.Log); len(problems) > 0 {
		return errcode.Errorf(errcode.BadParamValue, "%s", problems[0])
	}
	value, err := json.Marshal(app)
	if err != nil {
		return err
	}
	version, err := a.Catalog.cfg.View.Log.Put(ctx, tables.Put{Table: authority.TableApps, Key: app.ID, Value: value, IfAbsent: true})
	if err != nil {
		return err
	}
	if err := a.Limits.LimitNewApp(ctx, app.ID); err != nil {
		return err
	}
	if err := a.Catalog.cfg.View.Tables.Spread(ctx, authority.TableApps, version); err != nil {
		return err
	}
	a.present(ctx, app.ID, fixtures)
	return nil
}

// DeleteApp implements rest.Authority.
func (a Sandbox) DeleteApp(ctx context.Context, id string) error {
	if _, ok := a.Catalog.cfg.View.Log.Row(authority.TableApps, id); !ok {
		return auth.ErrNotProvisioned
	}
	err := a.Catalog.tenancy.Begin(ctx, id, func() (string, error) { return a.Catalog.Apps.AccountOf(id), nil })
	if err != nil {
		return err
	}
	version, err := a.Catalog.cfg.View.Log.Delete(ctx, authority.TableApps, id)
	if err != nil {
		return err
	}
	a.Gateway.Channels().Absent(id)
	if err := a.Limits.UnlimitApp(ctx, id); err != nil {
		return err
	}
	return a.Catalog.cfg.View.Tables.Spread(ctx, authority.TableApps, version)
}

const (
	// presentAgain is the wait before a channel is asked again whether it has its members.
	presentAgain = 10 * time.Millisecond
	// presentTimeout bounds how long the creation of an app waits for its members.
	presentTimeout = 2 * time.Second
)

// present makes members present on the channels of a new app. It returns when owners answer with them, so that every node
// does, or after presentTimeout.
func (a Sandbox) present(ctx context.Context, app string, fixtures []auth.ChannelFixture) {
	ctx, cancel := context.WithTimeout(ctx, presentTimeout)
	defer cancel()
	gateway := a.Gateway.Channels()
	for _, f := range fixtures {
		gateway.Present(app, f.Name, f.Members)
	}
	for _, f := range fixtures {
		for {
			page, err := gateway.Presence(ctx, app, f.Name, frame.PresenceQuery{Limit: 1})
			if err == nil && len(page.Members) > 0 {
				break
			}
			if !sleep.For(ctx, presentAgain) {
				a.Catalog.env.Logger.Warn("presence members of a new app are delayed", "app", app, "channel", f.Name, "err", err)
				return
			}
		}
	}
}
