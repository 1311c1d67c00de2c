package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"innkeeper/cmd/node/config"
)

type configApplyCmd struct {
	controlFlags
	centrifugoFlag
	confirmFlags
	File      string `arg:"" help:"Path of the configuration file."`
	DryRun    bool   `help:"Show the changes without applying them."`
	RemoveAll bool   `help:"Accept a file without apps, which removes all apps that came from files."`
}

func (configApplyCmd) Help() string {
	return `Applies the file's apps, with their keys, issuers, namespaces, rules and outboxes, to all nodes, and shows the changes without secrets. Other settings are per node; send SIGHUP to reload them.

A node also applies its own file on SIGHUP or at startup if the file has changed. Objects defined in a file can be changed only in the file. Manage all others with innkeeper apps, keys, namespaces and rules.

Environment variables and file references are resolved on this machine. If a file is missing here, the node reads it, provided that the apps in the node's own configuration file refer to it. TLS files and issuer key files must exist both here and on every node.

Examples:
  innkeeper config apply --dry-run innkeeper.yaml
  innkeeper config apply innkeeper.yaml`
}

// appliedApps is the answer of a node.
type appliedApps struct {
	Changes  []config.AppChange
	Warnings []string
}

// Run applies the apps of the file.
func (c configApplyCmd) Run(w world) error {
	apply, err := c.load(w)
	if err != nil {
		return err
	}
	apply["removeAll"] = c.RemoveAll
	return c.send(w, apply)
}

// load returns the request body with the file's apps.
func (c configApplyCmd) load(w world) (map[string]any, error) {
	var made []config.Generated // secrets that are applied must be kept
	var cfg config.Config
	var warnings []config.Problem
	imported, ignored, err := c.imported(w)
	if err != nil {
		return nil, err
	}
	switch partial, err := config.LoadPartialApps(imported.Config, c.File, w.environ); {
	case err != nil:
		return nil, err
	case partial != nil && len(partial.NodeFiles) == 0:
		return map[string]any{"apps": config.AppRecords(partial.Apps)}, nil
	case partial != nil:
		fmt.Fprintf(w.stderr, "note: the node reads the files that cannot be read here, which needs version 0.5 or later: %s\n", printable(strings.Join(partial.NodeFiles, ", ")))
		// An older node does not know this field. In the field apps, it would take the placeholders for secrets.
		return map[string]any{"appsWithNodeFiles": config.AppRecords(partial.Apps)}, nil
	}
	if c.DryRun {
		cfg, warnings, err = config.LoadOver(imported.Config, c.File, w.environ)
	} else {
		cfg, made, warnings, err = config.StartOver(imported.Config, c.File, w.environ, nil)
	}
	if err != nil {
		return nil, err
	}
	to := w.stdout
	if c.JSON {
		to = w.stderr
	}
	announce(to, made, cfg)
	for _, one := range append(warnings, ignored...) {
		fmt.Fprintf(w.stderr, "warning: %s\n", one)
	}
	return map[string]any{"apps": config.AppRecords(cfg.Apps)}, nil
}

// send applies or compares the apps, and prints the changes.
func (c configApplyCmd) send(w world, apply map[string]any) error {
	method, path := http.MethodPut, []string{"configuration"}
	if c.DryRun {
		method, path = http.MethodPost, []string{"configuration", "changes"}
	} else if err := c.confirmRemovals(w, apply); err != nil {
		return err
	}
	body, err := c.steer(w, method, apply, path...)
	if err != nil {
		return err
	}
	if c.JSON {
		_, err := w.stdout.Write(body)
		return err
	}
	var got appliedApps
	if err := json.Unmarshal(body, &got); err != nil {
		return foreign(c.Admin, "admin", err)
	}
	got.draw(w.stdout)
	switch {
	case len(got.Changes) == 0:
		fmt.Fprintln(w.stdout, "No change: the file matches the applied apps.")
	case c.DryRun:
		fmt.Fprintln(w.stdout, "\nNothing was changed (--dry-run).")
	default:
		fmt.Fprintln(w.stdout, "\nApplied on all nodes.")
	}
	return nil
}

// confirmRemovals asks for confirmation if the file removes anything.
func (c configApplyCmd) confirmRemovals(w world, apply map[string]any) error {
	if !c.asks(w) {
		return nil
	}
	body, err := c.steer(w, http.MethodPost, apply, "configuration", "changes")
	if err != nil {
		return err
	}
	var planned appliedApps
	if err := json.Unmarshal(body, &planned); err != nil {
		return foreign(c.Admin, "admin", err)
	}
	planned.Changes = slices.DeleteFunc(planned.Changes, func(change config.AppChange) bool { return change.Op != "remove" })
	if len(planned.Changes) == 0 {
		return nil
	}
	var removals strings.Builder
	planned.draw(&removals)
	return c.confirm(w, impactf("This file removes:\n%s", strings.TrimSuffix(removals.String(), "\n")))
}

// draw writes the changes, a line each.
func (a appliedApps) draw(out io.Writer) {
	signs := map[string]string{"add": "+", "remove": "-", "change": "~"}
	app := ""
	for _, c := range a.Changes {
		if c.App != app {
			app = c.App
			fmt.Fprintf(out, "app %s\n", printable(app))
		}
		fmt.Fprintf(out, "  %s %s\n", signs[c.Op], printable(c.Text))
	}
}
