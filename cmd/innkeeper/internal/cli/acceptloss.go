package cli

import (
	"innkeeper/actor/std/plural"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/admin"
)

type messagesAcceptLossCmd struct {
	adminFlags
	confirmFlags
}

func (messagesAcceptLossCmd) Help() string {
	return `A node repairs damaged messages from other nodes automatically. If no intact copy is reachable, it logs an error and the affected channels stay unavailable. First start any nodes that are down. If that is not possible, run this command against the damaged node. The channels become available again with the messages that were still readable.

Example:
  innkeeper messages accept-loss --admin 10.0.0.2:8180`
}

// Run gives up the lost messages.
func (c messagesAcceptLossCmd) Run(env terminal.Env) error {
	if err := c.confirm(env, impactf("This permanently discards the damaged messages of the node at %s, even if a stopped node still has a copy.", terminal.Printable(c.Admin))); err != nil {
		return err
	}
	got, err := post[admin.AcceptedLoss](env, c.OperatorFlags, nil, "messages", "accept-loss")
	if err != nil {
		return err
	}
	if got.Partitions == 0 {
		return c.tell(env, got, "node %s has no damaged messages\n", got.Node)
	}
	return c.tell(env, got, "node %s continues without the lost messages of %s\n", got.Node, plural.Count(got.Partitions, "partition"))
}
