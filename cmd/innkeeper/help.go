package main

import (
	"fmt"
	"strings"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

type helpCmd struct {
	Command []string `arg:"" optional:"" help:"Command to describe. Default: list all commands."`
}

func (helpCmd) Help() string { return "Example:\n  innkeeper help cluster status" }

// Run prints what --help prints.
func (c helpCmd) Run(env terminal.Env) error {
	if code := run(append(c.Command, "--help"), env); code != terminal.ExitOK {
		return terminal.WithExitCode(code, fmt.Errorf("there is no help for %q", strings.Join(c.Command, " ")))
	}
	return nil
}
