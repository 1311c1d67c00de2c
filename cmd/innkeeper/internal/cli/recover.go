package cli

import (
	"errors"
	"fmt"
	"strings"

	"innkeeper/actor/std/plural"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/datadir"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
)

type RepairCmd struct {
	confirmFlags
	DataDir    string `required:"" placeholder:"DIR" help:"Data directory of the stopped node."`
	Rejoin     bool   `help:"Discard the Raft state even if it is intact, so that the node can join a cluster made by innkeeper recover."`
	AcceptLoss bool   `help:"If no other node has the log, continue from the entries before the damage."`
}

func (RepairCmd) Help() string {
	return `Sets damaged Raft state aside in DIR/raft.old. The node keeps its id and its stored messages, and receives the log from the leader when it starts. A node normally does this automatically; run this command when an error tells you to.

If the other nodes have no quorum without this one, as in a cluster of one, the command does what innkeeper recover does.

Example:
  innkeeper repair --data-dir /var/lib/innkeeper`
}

// Run repairs the directory.
func (c RepairCmd) Run(env terminal.Env) (err error) {
	if c.DataDir, err = config.ExpandHome(c.DataDir); err != nil {
		return err
	}
	switch {
	case c.AcceptLoss:
		err = c.confirm(env, impactf("This may discard the entries of the partition log in %s that follow the damage, including confirmed events.", terminal.Printable(c.DataDir)))
	case c.Rejoin:
		err = c.confirm(env, impactf("This discards the Raft state in %s, even if it is intact. The node then needs a running cluster to start.", terminal.Printable(c.DataDir)))
	}
	if err != nil {
		return err
	}
	r, err := raftstore.Repair(c.DataDir, raftstore.RepairOptions{Rejoin: c.Rejoin, AcceptLoss: c.AcceptLoss})
	restoreOwner(env, c.DataDir, err)
	switch {
	case err != nil:
		return explainLoss(err)
	case r.Recovered != nil:
		printFound(env, *r.Recovered)
		printRecovered(env, c.DataDir, *r.Recovered, nil)
	case r.Discarded:
		fmt.Fprintf(env.Stdout, "The Raft state of node %s was set aside. Start the node with node.join naming the others; it receives the log from the leader.\n", r.NodeID)
	default:
		fmt.Fprintf(env.Stdout, "The Raft state of node %s is intact. Start the node.\n", r.NodeID)
	}
	return nil
}

type RecoverCmd struct {
	confirmFlags
	DataDir    string   `required:"" placeholder:"DIR" help:"Data directory of the stopped node."`
	DryRun     bool     `help:"Only show how far the node's log goes, and what would be lost."`
	Keep       []string `placeholder:"NODE" help:"Ids of other surviving nodes that will rejoin with their stored messages."`
	AcceptLoss bool     `help:"If the directory is damaged, continue from the entries before the damage."`
}

func (RecoverCmd) Help() string {
	return `Turns the directory into the only voter of a new cluster. The node keeps its id, every entry of its log and its stored messages. The cluster gets a new id, so the lost nodes cannot interfere if they return. The previous Raft state is kept in DIR/raft.old.

Use this command only if the lost nodes cannot be started on their own disks. Stop all nodes first. If several survive, run it with --dry-run on each, and recover the one with the highest term, or with the highest index if the terms are equal.

Examples:
  innkeeper recover --data-dir /var/lib/innkeeper --dry-run
  innkeeper recover --data-dir /var/lib/innkeeper`
}

// Run recovers the directory.
func (c RecoverCmd) Run(env terminal.Env) (err error) {
	if c.DataDir, err = config.ExpandHome(c.DataDir); err != nil {
		return err
	}
	found, loss, err := previewRecovery(c.DataDir, c.Keep)
	restoreOwner(env, c.DataDir, err)
	if err != nil {
		return err
	}
	printFound(env, found)
	fmt.Fprint(env.Stdout, loss)
	if c.DryRun {
		return nil
	}
	if err := c.confirm(env, impactf("This makes %s the only voter of a new cluster. Changes that only other nodes have are lost.", terminal.Printable(c.DataDir))); err != nil {
		return err
	}
	r, err := raftstore.Recover(c.DataDir, raftstore.RecoverOptions{Keep: c.Keep, AcceptLoss: c.AcceptLoss, Rows: node.OwedRestores})
	restoreOwner(env, c.DataDir, err)
	if err != nil {
		return explainLoss(err)
	}
	printRecovered(env, c.DataDir, r, c.Keep)
	return nil
}

func explainLoss(err error) error {
	if errors.Is(err, raftstore.ErrWouldLose) {
		return fmt.Errorf("%w\nrepeat the command with --accept-loss to continue from there, or restore a newer backup with innkeeper restore", err)
	}
	return err
}

// restoreOwner gives the files that root has written to the owner of the data directory. After a failure it changes nothing, because
// the directory may not be that of a stopped node.
func restoreOwner(env terminal.Env, dir string, failure error) {
	if failure != nil {
		return
	}
	if err := datadir.HandOver(dir); err != nil {
		fmt.Fprintf(env.Stderr, "innkeeper: the new files belong to root: %v\nchange their owner to the user that runs the node, for example with: chown -R --reference=%[2]s %[2]s\n", err, dir)
	}
}

func printFound(env terminal.Env, r raftstore.Recovered) {
	fmt.Fprintf(env.Stdout, "node %s of cluster %s: term %d, index %d, seq %d, %s occupied\n", r.NodeID, r.FormerClusterID, r.Term, r.Index, r.LastSeq, plural.Count(r.Occupied, "channel"))
	if r.Damage != nil {
		fmt.Fprintf(env.Stdout, "Later entries may be missing: %v\n", r.Damage)
	}
}

func printRecovered(env terminal.Env, dir string, r raftstore.Recovered, kept []string) {
	fmt.Fprintf(env.Stdout, "%s now holds the new cluster %s. Update cluster.id if it is set, and start this node.\n", dir, r.ClusterID)
	if len(kept) > 0 {
		fmt.Fprintf(env.Stdout, "On %s, run innkeeper repair --rejoin, and start them with node.join naming this node.\n", strings.Join(kept, ", "))
	}
	fmt.Fprintln(env.Stdout, "Start replacements with empty data directories. Stored messages that only lost nodes had are not recovered.")
}
