package controlapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/admin/control/applied"
	"innkeeper/transport/admin/control/tenancy"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

// shownFile shows whether the configuration file of a node agrees with the apps in effect.
type shownFile struct {
	Node   string `json:"node"`
	Name   string `json:"name,omitempty"`
	Agrees bool   `json:"agrees"`
}

func (a *API) getConfiguration(*control.Request) (any, error) {
	s, err := a.cfg.Catalog.Applied.State()
	if err != nil {
		return nil, err
	}
	out := struct {
		Applied bool        `json:"applied"` // whether apps were applied to the whole cluster; otherwise each node uses its own file
		By      string      `json:"by,omitempty"`
		TimeMs  int64       `json:"time_ms,omitempty"`
		Files   []shownFile `json:"files"`
	}{Files: []shownFile{}}
	if s.Apps != nil {
		out.Applied, out.By, out.TimeMs = true, s.Apps.By, s.Apps.TimeMs
	}
	nodes := a.cfg.View.LiveCoreNodes()
	differ := s.Differ(nodes)
	for _, node := range nodes {
		out.Files = append(out.Files, shownFile{node, a.cfg.Monitor.Overview.NameOf(node), !slices.Contains(differ, node)})
	}
	return out, nil
}

// applyFile compares the apps of a file with those in effect and, if apply is set, replaces them.
func (a *API) applyFile(r *control.Request, apply bool) (any, error) {
	in, err := r.Map()
	if err != nil {
		return nil, err
	}
	if partial, ok := in["appsWithNodeFiles"]; ok {
		var allowed []string
		if a.env.AppFiles != nil {
			allowed = a.env.AppFiles()
		}
		if in["apps"], err = config.ResolveNodeFiles(partial, allowed); err != nil {
			return nil, control.Invalid(control.Problem{Field: "apps", Message: err.Error()})
		}
	}
	given, ok := in["apps"].([]any)
	if !ok {
		return nil, control.Invalid(control.Problem{Field: "apps", Message: "is missing; it must be the list of apps as the configuration file has it"})
	}
	apps, warnings, problems := config.ReadApps(given)
	if len(problems) > 0 {
		return nil, control.Invalid(terms.Problems(problems)...)
	}
	features := a.cfg.View.Log
	if err := features.Check(protocol.AppliedApps).Err(); err != nil {
		return nil, control.Conflict("%v; until then, change the file of each node and restart it", err)
	}
	for _, app := range apps {
		if err := terms.CheckDialectFeatures(&app, features); err != nil {
			return nil, control.Conflict("app %s: %v", app.ID, err)
		}
		if app.Plan != "" || len(app.Limits) > 0 {
			if err := features.Check(protocol.DeclaredLimits).Err(); err != nil {
				return nil, control.Conflict("app %s: %v", app.ID, err)
			}
		}
		for i := range app.Rules {
			if app.Rules[i].Target.Kafka.Compression != "" {
				if err := features.Check(protocol.KafkaCompression).Err(); err != nil {
					return nil, control.Conflict("rule %s of app %s: %v", app.Rules[i].ID, app.ID, err)
				}
			}
			if feature := app.Rules[i].Level3Feature(); feature != "" {
				if err := features.Check(protocol.NewRules.Named(feature)).Err(); err != nil {
					return nil, control.Conflict("rule %s of app %s: %v", app.Rules[i].ID, app.ID, err)
				}
			}
		}
	}
	if err := a.checkApps(apps); err != nil {
		return nil, err
	}
	now, digest := a.env.Live.Apps(), config.AppsDigest(apps)
	state, _ := a.cfg.Catalog.Applied.State() // if it cannot be read, nothing is applied either
	others := state.Replaced(a.env.NodeID, digest, a.cfg.View.LiveCoreNodes())
	out := struct {
		Changes  []config.AppChange `json:"changes"`
		Warnings []string           `json:"warnings"`
	}{[]config.AppChange{}, []string{}}
	for _, node := range others {
		text := "the apps in the file of node " + node + " are replaced"
		if !apply { // only that node knows its apps
			text += "; for a list, use --dry-run with --admin and the address of that node"
		}
		out.Changes = append(out.Changes, config.AppChange{Op: "change", Text: text})
	}
	out.Changes = append(out.Changes, config.AppChanges(now, apps)...)
	out.Changes = append(out.Changes, a.changesToStoredApps(now, apps)...)
	for _, w := range warnings {
		out.Warnings = append(out.Warnings, w.String())
	}
	if !apply {
		return out, nil
	}
	if all, _ := in["removeAll"].(bool); len(apps) == 0 && len(now)+len(others) > 0 && !all {
		what := fmt.Sprintf("all %d apps", len(now))
		if len(now) == 0 {
			what = "those in the files of " + strings.Join(others, ", ")
		}
		return nil, control.Invalid(control.Problem{Field: "apps", Message: "is empty, and would remove " + what + "; set removeAll (--remove-all) if you intend that"})
	}
	records, err := json.Marshal(config.AppRecords(apps))
	if err != nil {
		return nil, err
	}
	err = a.cfg.Catalog.Applied.Apply(r.Context(), applied.Apps{Digest: digest, By: r.Token, Apps: records})
	if errors.Is(err, tables.ErrInvalid) {
		err = control.Invalid(control.Problem{Field: "apps", Message: "are too large for the partition log, even compressed; create some of the apps with innkeeper apps create instead"})
	}
	return out, err
}

// checkApps refuses apps that would find another account's data, or that name a plan which does not exist.
func (a *API) checkApps(apps []config.App) error {
	for _, app := range apps {
		if r := a.cfg.Catalog.Incarnations.Of(app.ID); r.State != tenancy.Removing && a.cfg.Catalog.Withholds(app) {
			return control.Conflict("%s", r.Refusal(app.ID))
		}
	}
	next := *a.env.Live.Load()
	next.Apps = apps
	if err := a.cfg.Accounting.Limits.CheckPlans(terms.Limits(&next)); err != nil {
		return control.Invalid(control.Problem{Field: "apps", Message: err.Error()})
	}
	return nil
}

// changesToStoredApps describes how applying a file affects what the control API has created.
func (a *API) changesToStoredApps(before, now []config.App) (list []config.AppChange) {
	has := func(apps []config.App, id string) bool {
		return slices.ContainsFunc(apps, func(app config.App) bool { return app.ID == id })
	}
	inForce := a.cfg.Catalog.Authority.Apps()
	rows, _ := a.cfg.View.Log.Rows(authority.TableApps)
	for _, row := range rows {
		var app auth.App
		if json.Unmarshal(row.Value, &app) != nil {
			continue // it is left out, whatever is applied
		}
		_, was := inForce[app.ID]
		hadFile, hasFile := has(before, app.ID), has(now, app.ID)
		is := app.Managed || app.Extends == hasFile // as authority.ApplyApps decides
		parts := fmt.Sprintf("%d keys, %d namespaces, %d rules", len(app.Keys), len(app.Namespaces), len(app.Rules))
		var op, text string
		switch {
		case was && !is:
			op, text = "remove", "what the control API has added to app "+app.ID+"  ("+parts+")"
		case !was && is:
			op, text = "add", "what the control API has added to app "+app.ID+"  ("+parts+")"
		case was && hasFile && !hadFile:
			op, text = "change", "app "+app.ID+"  (created with the control API; its keys, namespaces and rules are kept in addition to those in the file)"
		case was && hadFile && !hasFile:
			op, text = "change", "app "+app.ID+"  (created with the control API, so it is kept, with "+parts+")"
		default:
			continue
		}
		list = append(list, config.AppChange{Op: op, App: app.ID, Text: text})
	}
	return list
}
