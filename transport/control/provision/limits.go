package provision

import (
	"errors"
	"fmt"

	"innkeeper/cluster/tables"
	"innkeeper/transport/control"
	"innkeeper/transport/limits"
	"innkeeper/transport/limits/enforcer"
)

func (s *Service) appScope(r *control.Request) (limits.Scope, error) {
	_, _, _, err := s.look(r.Path("app"))
	return limits.AppScope(r.Path("app")), err
}

func (s *Service) accountScope(r *control.Request) (limits.Scope, error) {
	id := r.Path("account")
	if text := s.c.Schema.CheckID(id); text != "" {
		return "", control.Invalid(control.Problem{Field: "account", Message: fmt.Sprintf("%q is not a valid account id; %s", id, text)})
	}
	return limits.AccountScope(id), nil
}

// shownLimits are the limits of one scope and how much of them is used.
type shownLimits struct {
	Scope  string                 `json:"scope"` // app or account
	ID     string                 `json:"id"`
	Limits limits.Set             `json:"limits"`
	Now    map[string]limitsUsage `json:"now"`
}

// limitsUsage is the usage of one limit in the cluster, as of the last second.
type limitsUsage struct {
	Value   int64  `json:"value"`
	Level   string `json:"level"` // calm, approaching or exceeded
	SinceMs int64  `json:"since_ms,omitempty"`
}

func (s *Service) showLimits(scope limits.Scope, set limits.Set) shownLimits {
	out := shownLimits{Scope: scope.Kind(), ID: scope.ID(), Limits: set, Now: map[string]limitsUsage{}}
	for n := range limits.NumNames {
		if set[n] != (limits.Limit{}) {
			u := s.c.Limits.Usage(limits.Key{Scope: scope, Name: n})
			out.Now[n.String()] = limitsUsage{u.Value, u.Level.String(), u.SinceMs}
		}
	}
	return out
}

func (s *Service) listLimits(*control.Request) (any, error) {
	list := []shownLimits{}
	for _, scope := range s.c.Limits.Scopes() {
		set, _, err := s.c.Limits.Read(scope)
		if err != nil {
			return nil, err
		}
		list = append(list, s.showLimits(scope, set))
	}
	return list, nil
}

func (s *Service) getLimits(r *control.Request, of func(*control.Request) (limits.Scope, error)) (any, error) {
	scope, err := of(r)
	if err != nil {
		return nil, err
	}
	set, _, err := s.c.Limits.Read(scope)
	return s.showLimits(scope, set), err
}

func (s *Service) updateLimits(r *control.Request, of func(*control.Request) (limits.Scope, error)) (any, error) {
	scope, err := of(r)
	if err != nil {
		return nil, err
	}
	for range changeTries {
		if err := s.c.Log.ReadIndex(r.Context()); err != nil {
			return nil, err
		}
		set, was, err := s.c.Limits.Read(scope)
		if err != nil {
			return nil, err
		}
		change, err := r.Map()
		if err != nil {
			return nil, err
		}
		if set, err = set.Patch(change); err != nil {
			if p, ok := limits.AsProblem(err); ok {
				return nil, control.Invalid(control.Problem{Field: p.Field, Message: p.Text})
			}
			return nil, err
		}
		version, err := s.swap(r.Context(), enforcer.Table, string(scope), set, was)
		if errors.Is(err, tables.ErrExists) {
			continue
		}
		if err == nil {
			err = s.c.Spread(r.Context(), enforcer.Table, version)
		}
		if err == nil {
			err = enforcer.ForgetLevels(r.Context(), s.c.Log, scope, set)
		}
		return s.showLimits(scope, set), err
	}
	return nil, control.Conflict("the limits are being changed by others all the time; try again")
}

func (s *Service) deleteLimits(r *control.Request, of func(*control.Request) (limits.Scope, error)) (any, error) {
	scope, err := of(r)
	if err != nil {
		return nil, err
	}
	version, err := s.c.Log.Delete(r.Context(), enforcer.Table, string(scope))
	if err == nil {
		err = s.c.Spread(r.Context(), enforcer.Table, version)
	}
	if err == nil {
		err = enforcer.ForgetLevels(r.Context(), s.c.Log, scope, limits.Set{})
	}
	return control.NoContent, err
}
