package cli

import "innkeeper/cmd/innkeeper/internal/terminal"

// IdleCmd keeps a container running, because the image has no other program that could.
type IdleCmd struct{}

func (IdleCmd) Help() string {
	return `The container image has no shell. Start a container with this command and the volume of a stopped node, and then run commands such as innkeeper repair in it. The Helm chart's maintenance pods do that.

Example:
  innkeeper idle`
}

// Run waits for a signal.
func (IdleCmd) Run(env terminal.Env) error {
	ctx, cancel := env.UntilSignal()
	defer cancel()
	<-ctx.Done()
	return nil
}
