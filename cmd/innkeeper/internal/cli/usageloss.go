package cli

import (
	"fmt"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/admin"
)

func (c BackupCmd) acceptLoss(env terminal.Env) error {
	if err := c.confirm(env, impactf("This permanently gives up the lost usage files, even if an older backup has a copy.")); err != nil {
		return err
	}
	accepted, err := post[admin.AcceptedUsageLoss](env, c.OperatorFlags, nil, "backup", "accept-loss")
	if err != nil {
		return err
	}
	if len(accepted.Lost) == 0 {
		fmt.Fprintln(env.Stdout, "no usage file is known to be lost")
		return nil
	}
	fmt.Fprintf(env.Stdout, "The cluster continues without:\n  %s\nReports use finer intervals instead, or are marked as incomplete. Lost statements are issued again.\n", joinFirst(accepted.Lost, 10, "\n  "))
	return nil
}
