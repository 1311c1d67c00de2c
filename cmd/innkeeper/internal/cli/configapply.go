package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/configsource"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node/config"
)

type configApplyCmd struct {
	controlFlags
	configsource.CentrifugoFlag
	confirmFlags
	File      string `arg:"" help:"Path of the configuration file."`
	DryRun    bool   `help:"Show the changes without applying them."`
	RemoveAll bool   `help:"Accept a file without apps, which removes all apps that came from files."`
}

func (configApplyCmd) Help() string {
	return `Applies the file's apps, with their keys, issuers, namespaces, rules and outboxes, to all nodes, and shows the changes without secrets. Other settings, including limits.plans, are per node. The command names those that the file sets to other values than the node uses, except in the section node.

A node also applies its own file on SIGHUP or at startup if the file has changed. Objects defined in a file can be changed only in the file. Manage all others with innkeeper apps, keys, namespaces and rules.

Environment variables and file references are resolved on this machine. If a file is missing here, the node reads it, provided that the apps in the node's own configuration file refer to it. TLS files and issuer key files must exist both here and on every node.

Examples:
  innkeeper config apply --dry-run innkeeper.yaml
  innkeeper config apply innkeeper.yaml`
}

// appliedApps is the answer of a node.
type appliedApps struct {
	Changes    []config.AppChange
	Warnings   []string
	NotApplied []config.UnappliedSetting
	Notes      []string
}

// Run applies the apps of the file.
func (c configApplyCmd) Run(env terminal.Env) error {
	apply, err := c.load(env)
	if err != nil {
		return err
	}
	apply["removeAll"] = c.RemoveAll
	return c.send(env, apply)
}

// load returns the request body with the file's apps.
func (c configApplyCmd) load(env terminal.Env) (map[string]any, error) {
	var made []config.Generated // secrets that are applied must be kept
	var cfg config.Config
	var warnings []config.Problem
	imported, ignored, err := c.Imported(env)
	if err != nil {
		return nil, err
	}
	settings := config.FileSettingDigests(imported.Config, c.File, env.Environ)
	switch partial, err := config.LoadPartialApps(imported.Config, c.File, env.Environ); {
	case err != nil:
		return nil, err
	case partial != nil && len(partial.NodeFiles) == 0:
		return map[string]any{"apps": config.AppRecords(partial.Apps), "settings": settings}, nil
	case partial != nil:
		fmt.Fprintf(env.Stderr, "note: the node reads the files that cannot be read here: %s\n", terminal.Printable(strings.Join(partial.NodeFiles, ", ")))
		return map[string]any{"appsWithNodeFiles": config.AppRecords(partial.Apps), "settings": settings}, nil
	}
	if c.DryRun {
		cfg, warnings, err = config.LoadOver(imported.Config, c.File, env.Environ)
	} else {
		cfg, made, warnings, err = config.StartOver(imported.Config, c.File, env.Environ, nil)
	}
	if err != nil {
		return nil, err
	}
	to := env.Stdout
	if c.JSON {
		to = env.Stderr
	}
	configsource.PrintGenerated(to, made, c.File)
	// Only apps are applied, and the variables here are not those of the nodes.
	aboutNodes := func(p config.Problem) bool { return p.Kind != "" && !strings.HasPrefix(p.Key, "apps") }
	printFindings(env, append(slices.DeleteFunc(warnings, aboutNodes), ignored...))
	if settings == nil { // a pipe can be read only once
		settings = config.SettingDigests(cfg)
		for _, path := range config.Overridden(env.Environ, nil) {
			delete(settings, path)
		}
	}
	return map[string]any{"apps": config.AppRecords(cfg.Apps), "settings": settings}, nil
}

// send applies or compares the apps, and prints the changes.
func (c configApplyCmd) send(env terminal.Env, apply map[string]any) error {
	method, path := http.MethodPut, []string{"configuration"}
	if c.DryRun {
		method, path = http.MethodPost, []string{"configuration", "changes"}
	} else if err := c.confirmRemovals(env, apply); err != nil {
		return err
	}
	body, err := c.steer(env, method, apply, path...)
	if err != nil {
		return err
	}
	if c.JSON {
		_, err := env.Stdout.Write(body)
		return err
	}
	var got appliedApps
	if err := json.Unmarshal(body, &got); err != nil {
		return apiclient.UnexpectedResponse(c.Admin, "admin", err)
	}
	got.draw(env.Stdout)
	switch {
	case len(got.Changes) == 0:
		fmt.Fprintln(env.Stdout, "No change: the file matches the applied apps.")
	case c.DryRun:
		fmt.Fprintln(env.Stdout, "\nNothing was changed (--dry-run).")
	default:
		fmt.Fprintln(env.Stdout, "\nApplied on all nodes.")
	}
	for _, note := range got.Notes {
		fmt.Fprintf(env.Stderr, "note: %s\n", terminal.Printable(note))
	}
	for _, s := range got.NotApplied {
		if s.Overridden {
			fmt.Fprintf(env.Stderr, "note: a flag or a variable of the node overrides the file's %s\n", terminal.Printable(s.Setting))
			continue
		}
		step := "run innkeeper reload there"
		if s.Restart {
			step = "restart the nodes"
		}
		fmt.Fprintf(env.Stdout, "Not applied: %s is set per node; change it in the file of every node, and %s.\n", terminal.Printable(s.Setting), step)
	}
	return nil
}

// confirmRemovals asks for confirmation if the file removes anything.
func (c configApplyCmd) confirmRemovals(env terminal.Env, apply map[string]any) error {
	if !c.asks(env) {
		return nil
	}
	body, err := c.steer(env, http.MethodPost, apply, "configuration", "changes")
	if err != nil {
		return err
	}
	var planned appliedApps
	if err := json.Unmarshal(body, &planned); err != nil {
		return apiclient.UnexpectedResponse(c.Admin, "admin", err)
	}
	planned.Changes = slices.DeleteFunc(planned.Changes, func(change config.AppChange) bool { return change.Op != "remove" })
	if len(planned.Changes) == 0 {
		return nil
	}
	var removals strings.Builder
	planned.draw(&removals)
	return c.confirm(env, impactf("This file removes:\n%s", strings.TrimSuffix(removals.String(), "\n")))
}

// draw writes the changes, a line each.
func (a appliedApps) draw(out io.Writer) {
	signs := map[string]string{"add": "+", "remove": "-", "change": "~"}
	app := ""
	for _, c := range a.Changes {
		if c.App != app {
			app = c.App
			fmt.Fprintf(out, "app %s\n", terminal.Printable(app))
		}
		fmt.Fprintf(out, "  %s %s\n", signs[c.Op], terminal.Printable(c.Text))
	}
}
