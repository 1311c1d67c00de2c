package main

import (
	"fmt"

	"innkeeper/cluster/secure"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

type secretCmd struct{}

func (secretCmd) Help() string {
	return `The secret has 256 random bits and is not stored anywhere. Use the same cluster secret on all nodes.

Example:
  (umask 077; innkeeper secret > cluster.secret)
  innkeeper serve --config n1.yaml, with cluster: {secrets: ["${file:cluster.secret}"]}`
}

// Run prints a secret.
func (secretCmd) Run(env terminal.Env) error {
	_, err := fmt.Fprintln(env.Stdout, secure.NewSecret())
	return err
}
