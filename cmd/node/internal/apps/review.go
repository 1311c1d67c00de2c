package apps

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/auth/authority"
)

// ErrPlan is wrapped by the error of Review if an app or an account would have a plan that does not exist.
var ErrPlan = errors.New("unknown plan")

// Review returns the changes that a configuration would make to the apps, or the reason to refuse it. It changes nothing.
func (r *Reconciler) Review(next *config.Config) ([]definition.Change, error) {
	c := r.cfg.Catalog
	claims := c.claimsOf(next.Apps)
	for _, app := range next.Apps {
		record, claim := c.Incarnations.Of(app.ID), claims[app.ID]
		if record.State != tenancy.Removing && record.Withholds(claim) && c.WithheldFor(app.ID) != claim.Account {
			return nil, errors.New(record.Refusal(app.ID, claim.Account))
		}
	}
	if err := r.cfg.Limits.CheckPlans(terms.Limits(next)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPlan, err)
	}
	changes := c.propose(next.Apps)
	others := claimsAfter(changes, c.Apps.Claims)
	var refusals []string
	for _, change := range changes {
		for _, p := range definition.Validate(change, others, r.cfg.View.Log) {
			refusals = append(refusals, p.String())
		}
	}
	if len(refusals) > 0 {
		const shown = 10
		return nil, errors.New(strings.Join(refusals[:min(len(refusals), shown)], "; "))
	}
	return changes, nil
}

// propose resolves the apps that a file can affect, as they are and as they would be once it is committed.
func (c *Catalog) propose(file []config.App) (changes []definition.Change) {
	log, current := c.cfg.View.Log, c.currentFile()
	claims := c.claimsOf(file)
	next := terms.Index(slices.DeleteFunc(slices.Clone(file), func(app config.App) bool { return c.Incarnations.Of(app.ID).Withholds(claims[app.ID]) }))
	ids := append(idsOf(file), idsOf(current.config.Apps)...)
	if !current.adopts { // the first committed file can put any row into effect
		rows, _ := log.Rows(authority.TableApps)
		ids = slices.AppendSeq(ids, tables.Changes{Written: rows}.Keys)
	}
	for _, id := range distinct(ids) {
		row, _ := log.Row(authority.TableApps, id)
		before, _ := c.sources(current, id, row.Value) // an unreadable row is ignored with either file
		after := before
		after.File, after.Adopts = next[id], true
		if current.adopts {
			after.Row, _ = definition.Supersede(before.Row, before.File)
		}
		changes = append(changes, definition.Change{Before: definition.Resolve(before), After: definition.Resolve(after)})
	}
	return changes
}

// claimsAfter returns the claims as they would be after some changes.
func claimsAfter(changes []definition.Change, current definition.Claims) definition.Claims {
	changed, claims := map[string]bool{}, map[string][]*definition.App{}
	for _, c := range changes {
		changed[c.After.ID] = true
		for _, claim := range c.After.Claims() {
			claims[claim] = append(claims[claim], c.After)
		}
	}
	return func(claim string) []*definition.App {
		unchanged := slices.DeleteFunc(slices.Clone(current(claim)), func(a *definition.App) bool { return changed[a.ID] })
		return append(unchanged, claims[claim]...)
	}
}
