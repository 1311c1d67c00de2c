package main

import (
	"fmt"
	"slices"
	"strings"

	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
)

type configCmd struct {
	Check   checkCmd        `cmd:"" help:"Validate a configuration file and show the effective settings."`
	Example exampleCmd      `cmd:"" help:"Print a starter configuration file."`
	Import  configImportCmd `cmd:"" help:"Convert the configuration of another server."`
	Apply   configApplyCmd  `cmd:"" help:"Apply the apps in a configuration file to all nodes."`
}

type checkCmd struct {
	centrifugoFlag
	File string `arg:"" help:"Path of the configuration file."`
}

func (checkCmd) Help() string {
	return `Loads the file and the environment variables as "serve" would, without starting a node. If there are problems, the command lists all of them and exits with code 1.

Example:
  innkeeper config check /etc/innkeeper/n1.yaml`
}

// Run shows the configuration in effect, or everything that is wrong with it.
func (c checkCmd) Run(w world) error {
	imported, ignored, err := c.imported(w)
	if err != nil {
		return err
	}
	cfg, warnings, err := config.LoadOver(imported.Config, c.File, w.environ)
	if err != nil {
		return err
	}
	if err := node.CheckCertificates(cfg); err != nil {
		return fmt.Errorf("configuration %s: %w", c.File, err)
	}
	for _, one := range slices.Concat(warnings, ignored, joinWarning(imported, cfg)) {
		fmt.Fprintf(w.stderr, "warning: %s\n", one)
	}
	fmt.Fprintf(w.stdout, "%s is valid. Effective configuration:\n\n%s\n", c.File, strings.TrimSpace(cfg.Summary()))
	return nil
}
