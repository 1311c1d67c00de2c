package main

import (
	"fmt"
	"strings"
)

type helpCmd struct {
	Command []string `arg:"" optional:"" help:"Command to describe. Default: list all commands."`
}

func (helpCmd) Help() string { return "Example:\n  innkeeper help cluster status" }

// Run prints what --help prints.
func (c helpCmd) Run(w world) error {
	if code := run(append(c.Command, "--help"), w); code != exitOK {
		return &exitError{code, fmt.Errorf("there is no help for %q", strings.Join(c.Command, " "))}
	}
	return nil
}
