package api

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/transport/auth"
	"innkeeper/transport/control"
)

// Tenancy reserves the IDs of deleted apps until their data is removed. See tenancy.Service.
type Tenancy interface {
	Admit(ctx context.Context, app, account string) error
	Begin(ctx context.Context, app string, confirm func() (account string, err error)) error
	Assign(ctx context.Context, app, account string) error
	Reservations(context.Context) ([]tenancy.Reservation, error)
	Measure(ctx context.Context, app string) ([]tenancy.Size, error)
	Export(ctx context.Context, app string, w io.Writer) error
}

// beginRemoval commits the removal of an app's data, unless its row has changed since version was.
func (s removalOps) beginRemoval(ctx context.Context, id string, was uint64) error {
	return s.c.Tenancy.Begin(ctx, id, func() (string, error) {
		if _, version, _ := s.c.Sources(id); version != was {
			return "", control.Conflict("app %q was changed concurrently; review it and try again", id)
		}
		return s.c.Apps.AccountOf(id), nil
	})
}

// confirmCreated fails if a removal began between the admission of an app and its creation. That removal deletes the new app too.
func (s appOps) confirmCreated(ctx context.Context, app *auth.App) error {
	if err := s.c.Tenancy.Admit(ctx, app.ID, app.AccountID); err != nil {
		return err
	}
	if _, version, _ := s.c.Sources(app.ID); version == 0 {
		return control.Conflict("app %q was deleted concurrently; try again", app.ID)
	}
	return nil
}

// purgeApp removes the data of an app that no longer exists.
func (s removalOps) purgeApp(r *control.Request) (any, error) {
	id := r.Path("app")
	if text := config.CheckID(id); text != "" {
		return nil, invalidField("app", "%.80q is not a valid id; %s", id, text)
	}
	err := s.c.Tenancy.Begin(r.Context(), id, func() (string, error) {
		app, version, err := s.c.Sources(id)
		if err == nil && version > 0 && definition.Standalone(app.Row) {
			err = control.Conflict("app %q exists; delete it, together with its data, with: innkeeper apps delete %[1]s", id)
		}
		return s.c.Apps.AccountOf(id), err
	})
	return control.NoContent, err
}

// assignApp gives the kept data of an app ID to an account.
func (s removalOps) assignApp(r *control.Request) (any, error) {
	var in struct {
		Account string `json:"accountId"`
	}
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	if text := config.CheckID(in.Account); text != "" {
		return nil, invalidField("accountId", "%.80q is not a valid account id; %s", in.Account, text)
	}
	if err := s.checkAssignee(r.Context(), r.Path("app"), in.Account); err != nil {
		return nil, err
	}
	return control.NoContent, s.c.Tenancy.Assign(r.Context(), r.Path("app"), in.Account)
}

// checkAssignee refuses an account that is probably mistyped: one that would leave a withheld app unserved, or that does not exist.
func (s removalOps) checkAssignee(ctx context.Context, app, account string) error {
	if named := s.c.WithheldFor(app); named == account {
		return nil
	} else if named != "" {
		return control.Conflict("the configuration has app %s in account %q, not in %q; run: innkeeper apps assign %[1]s %[2]s", app, named, account)
	}
	reserved, err := s.c.Tenancy.Reservations(ctx)
	moves := func(r tenancy.Reservation) bool {
		return r.App == app && r.Account != account && r.State != tenancy.Removing
	}
	if !slices.ContainsFunc(reserved, moves) {
		return err
	}
	_, _, err = accountOps(s).findAccount(account)
	if control.IsNotFound(err) {
		return control.Conflict("there is no account %q; correct the ID, or first run: innkeeper accounts create %[1]s", account)
	}
	return err
}

// notDeleted returns the error for the deletion of an app that does not exist. It names the remedy if the ID still has data.
func (s removalOps) notDeleted(ctx context.Context, id string, notFound error) error {
	reserved, _ := s.c.Tenancy.Reservations(ctx) // without them, the error only lacks the remedy
	if !slices.ContainsFunc(reserved, func(r tenancy.Reservation) bool { return r.App == id && r.State != tenancy.Removing }) {
		return notFound
	}
	return &control.Error{Status: http.StatusNotFound, Code: 40400, Message: fmt.Sprintf(
		"there is no app %q, but its data is kept; remove the data with: innkeeper apps purge %[1]s", id)}
}
