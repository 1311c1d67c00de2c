package controlapi

import (
	"strings"

	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/control"
	"innkeeper/transport/control/paging"
)

// effectiveApp is an app as this node serves it.
type effectiveApp struct {
	ID       string            `json:"id"`
	Disabled bool              `json:"disabled,omitempty"`
	Objects  []definition.Line `json:"objects"`
}

// getEffective returns this node's settings and a page of its apps, without secrets.
func (a *API) getEffective(r *control.Request) (any, error) {
	q, err := r.Paging()
	if err != nil {
		return nil, err
	}
	page, next, err := paging.Ordered(q, a.cfg.Catalog.AppsAfter, func(id string) (effectiveApp, bool, error) {
		app := a.cfg.Catalog.Apps.App(id)
		return effectiveApp{id, app.Disabled, app.Describe()}, app.Exists(), nil
	})
	r.SetNext(next)
	settings := *a.env.Live.Load()
	settings.Apps = nil
	return map[string]any{"settings": strings.Split(strings.TrimSpace(settings.Summary()), "\n"), "apps": page}, err
}

// reload makes this node read its configuration again.
func (a *API) reload(*control.Request) (any, error) {
	if a.cfg.Reload == nil {
		return nil, control.Conflict("this node was not started with innkeeper serve, so it has no configuration to read again; use: innkeeper config apply FILE")
	}
	changed, restart, err := a.cfg.Reload()
	if err != nil {
		return nil, control.Conflict("%v", err)
	}
	return map[string]any{"changed": append([]string{}, changed...), "restart": append([]string{}, restart...), "appsIgnored": a.cfg.Catalog.IgnoresFile()}, nil
}
