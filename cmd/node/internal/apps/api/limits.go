package api

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/billing/quota"
	"innkeeper/transport/control"
	"innkeeper/transport/limits"
)

func (s limitOps) appScope(r *control.Request) (limits.Scope, error) {
	_, _, err := s.look(r.Path("app"))
	return limits.AppScope(r.Path("app")), err
}

func (s limitOps) accountScope(r *control.Request) (limits.Scope, error) {
	id := r.Path("account")
	if text := config.CheckID(id); text != "" {
		return "", invalidField("account", "%q is not a valid account id; %s", id, text)
	}
	return limits.AccountScope(id), nil
}

// existingAccountScope is accountScope for a request that would otherwise create the account.
func (s limitOps) existingAccountScope(r *control.Request) (limits.Scope, error) {
	scope, err := s.accountScope(r)
	if err != nil {
		return "", err
	}
	if _, _, err = accountOps(s).findAccount(scope.ID()); control.IsNotFound(err) {
		err = unknownAccount(scope.ID())
	}
	return scope, err
}

// shownLimits are the limits of one scope and how much of them is used.
type shownLimits struct {
	Scope  string                 `json:"scope"` // app or account
	ID     string                 `json:"id"`
	Plan   string                 `json:"plan,omitempty"`
	Limits limits.Set             `json:"limits"`        // those that apply, including the plan's
	Own    *limits.Set            `json:"own,omitempty"` // with a plan: those that replace the plan's
	Now    map[string]limitsUsage `json:"now"`
}

// limitsUsage is the usage of one limit in the cluster, as of the last second.
type limitsUsage struct {
	Value   int64  `json:"value"`
	Level   string `json:"level"` // calm, approaching or exceeded
	SinceMs int64  `json:"since_ms,omitempty"`
}

func (s limitOps) showLimits(scope limits.Scope) (shownLimits, error) {
	out := shownLimits{Scope: scope.Kind(), ID: scope.ID(), Now: map[string]limitsUsage{}}
	entry, _, err := s.c.Limits.Entry(scope)
	if err == nil {
		out.Limits, _, err = s.c.Limits.Read(scope)
	}
	if entry.Plan != "" {
		out.Plan, out.Own = entry.Plan, &entry.Own
	}
	for n := range limits.NumNames {
		if out.Limits[n] != (limits.Limit{}) {
			u := s.c.Limits.Usage(limits.Key{Scope: scope, Name: n})
			out.Now[n.String()] = limitsUsage{u.Value, u.Level.String(), u.SinceMs}
		}
	}
	return out, err
}

func (s limitOps) getLimits(_ *control.Request, scope limits.Scope) (any, error) {
	return s.showLimits(scope)
}

func (s limitOps) updateLimits(r *control.Request, scope limits.Scope) (any, error) {
	change, err := r.Map()
	if err != nil {
		return nil, err
	}
	if err := s.changeLimits(r.Context(), scope, change); err != nil {
		return nil, err
	}
	return s.showLimits(scope)
}

// changeLimits patches the limits or the plan of an app or an account.
func (s limitOps) changeLimits(ctx context.Context, scope limits.Scope, change map[string]any) error {
	plan, _ := change["plan"].(string)
	if err := s.patchEntry(ctx, scope, change, func(limits.Entry, bool) error { return s.checkPlan(plan) }); err != nil {
		return err
	}
	return s.forgetLevels(ctx, scope)
}

func (s limitOps) checkPlan(plan string) error {
	if plan != "" && !slices.Contains(s.c.Limits.Plans(), limits.PlanScope(plan)) {
		return invalidField("plan", "%.60q does not exist; create it with: innkeeper plans create", plan)
	}
	return nil
}

// patchEntry changes the row of a scope or a plan by compare and swap, and returns when all nodes have applied it. check may refuse the
// result.
func (s limitOps) patchEntry(ctx context.Context, scope limits.Scope, change map[string]any, check func(next limits.Entry, existed bool) error) error {
	if err := s.checkWritable(scope, change); err != nil {
		return err
	}
	return s.update(ctx, quota.Table, string(scope), "the limits", func() (any, uint64, error) {
		entry, was, err := s.c.Limits.Stored(scope)
		if err != nil {
			return nil, 0, err
		}
		entry, err = entry.Patch(change)
		if p, ok := limits.AsProblem(err); ok {
			return nil, 0, control.Invalid(control.Problem{Field: p.Field, Message: p.Text})
		}
		if err = cmp.Or(err, check(entry, was != 0)); err != nil {
			return nil, 0, err
		}
		return entry, was, nil
	})
}

// checkWritable refuses a change that would have no effect, because the configuration file takes precedence.
func (s limitOps) checkWritable(scope limits.Scope, change map[string]any) error {
	declared, ok := s.c.Limits.InFile(scope)
	if ok && scope.IsPlan() {
		return control.Conflict("plan %q comes from a configuration file and is read-only here; change limits.plans on all nodes, then reload them", scope.ID())
	}
	for _, key := range slices.Sorted(maps.Keys(change)) {
		n, err := limits.ParseName(key)
		if key == "plan" && declared.Plan != "" || err == nil && declared.Own[n] != (limits.Limit{}) {
			return control.Conflict("%s of app %q comes from a configuration file and is read-only here; change the file, then run: innkeeper config apply FILE", key, scope.ID())
		}
	}
	return nil
}

func (s limitOps) deleteLimits(r *control.Request, scope limits.Scope) (any, error) {
	if err := s.deleteRow(r.Context(), quota.Table, string(scope)); err != nil {
		return nil, err
	}
	return control.NoContent, s.forgetLevels(r.Context(), scope)
}

// forgetLevels calls enforcer.ForgetLevels with the current limits of each scope.
func (s limitOps) forgetLevels(ctx context.Context, scopes ...limits.Scope) error {
	for _, scope := range scopes {
		set, _, err := s.c.Limits.Read(scope)
		if err != nil {
			return err
		}
		if err := quota.ForgetLevels(ctx, s.c.Log, scope, set); err != nil {
			return err
		}
	}
	return nil
}
