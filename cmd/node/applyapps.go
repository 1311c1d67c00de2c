package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/terms"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/control"
	"innkeeper/transport/control/applied"
)

// configurationOps are the operations of the control API on the apps of configuration files.
func (b *boot) configurationOps() map[string]control.Op {
	return map[string]control.Op{
		"getConfiguration":     b.getConfiguration,
		"compareConfiguration": func(r *control.Request) (any, error) { return b.applyFile(r, false) },
		"applyConfiguration":   func(r *control.Request) (any, error) { return b.applyFile(r, true) },
	}
}

// shownFile says whether the configuration file of a node agrees with the apps in force.
type shownFile struct {
	Node   string `json:"node"`
	Name   string `json:"name,omitempty"`
	Agrees bool   `json:"agrees"`
}

func (b *boot) getConfiguration(*control.Request) (any, error) {
	s, err := b.applied.State()
	if err != nil {
		return nil, err
	}
	out := struct {
		Applied bool        `json:"applied"` // whether apps were applied to the whole cluster; else each node goes by its own file
		By      string      `json:"by,omitempty"`
		TimeMs  int64       `json:"time_ms,omitempty"`
		Files   []shownFile `json:"files"`
	}{Files: []shownFile{}}
	if s.Apps != nil {
		out.Applied, out.By, out.TimeMs = true, s.Apps.By, s.Apps.TimeMs
	}
	nodes := b.nodes()
	differ := s.Differ(nodes)
	for _, node := range nodes {
		out.Files = append(out.Files, shownFile{node, b.overview.NameOf(node), !slices.Contains(differ, node)})
	}
	return out, nil
}

// applyFile compares the apps of a file with those in force, and puts them in force.
func (b *boot) applyFile(r *control.Request, apply bool) (any, error) {
	in, err := r.Map()
	if err != nil {
		return nil, err
	}
	given, ok := in["apps"].([]any)
	if !ok {
		return nil, control.Invalid(control.Problem{Field: "apps", Message: "is missing; it must be the list of apps as the configuration file has it"})
	}
	apps, warnings, problems := config.ReadApps(given)
	if len(problems) > 0 {
		return nil, control.Invalid(terms.Problems(problems)...)
	}
	if older := b.olderNode(); older != "" {
		return nil, control.Conflict("node %s runs an older version, which reads apps only from its own file; upgrade that node first, or change the file of each node and restart it", older)
	}
	for _, app := range apps {
		for i := range app.Rules {
			if feature := app.Rules[i].Level3Feature(); feature != "" {
				if err := b.supportsLevel3(feature); err != nil {
					return nil, control.Conflict("rule %s of app %s: %v", app.Rules[i].ID, app.ID, err)
				}
			}
		}
	}
	now, digest := b.node.inForce.Load().Apps, config.AppsDigest(apps)
	state, _ := b.applied.State() // if it cannot be read, nothing is applied either
	others := state.Replaced(b.node.disk.NodeID(), digest, b.nodes())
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
	out.Changes = append(out.Changes, b.changesOfMade(now, apps)...)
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
	err = b.applied.Apply(r.Context(), applied.Apps{Digest: digest, By: r.Token, Apps: records})
	if errors.Is(err, tables.ErrInvalid) {
		err = control.Invalid(control.Problem{Field: "apps", Message: "are too large for the partition log, even compressed; create some of the apps with innkeeper apps create instead"})
	}
	return out, err
}

// changesOfMade are what becomes of apps, or parts of them, that the control API has made.
func (b *boot) changesOfMade(before, now []config.App) (list []config.AppChange) {
	has := func(apps []config.App, id string) bool {
		return slices.ContainsFunc(apps, func(a config.App) bool { return a.ID == id })
	}
	inForce := b.authority.Apps()
	rows, _ := partitionLog{b.store}.Rows(authority.TableApps)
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

// usable has keys whose capability cannot be read, such as those of a later version, allow nothing. Otherwise the node would take up none
// of the apps that were applied.
func (b *boot) usable(apps []config.App) []config.App {
	for i := range apps {
		for k := range apps[i].Keys {
			key := &apps[i].Keys[k]
			if _, err := auth.ParseCapability(key.Capability); err != nil {
				name, _, _ := strings.Cut(key.Key, ":")
				b.log.Error("key allows nothing: its capability in the applied configuration cannot be read", "key", name, "err", err)
				key.Capability = map[string][]string{}
			}
		}
	}
	return apps
}
