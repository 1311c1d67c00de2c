package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"innkeeper/actor/std/plural"
	"innkeeper/actor/std/sleep"
	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

type DrainCmd struct {
	adminFlags
	Node string `arg:"" optional:"" filled:"" help:"Node ID or name, as shown by innkeeper cluster members. Default: the node at the admin address."`
}

func (DrainCmd) Help() string {
	return `The node hands over its partitions and, if it is the leader, its leadership. It then disconnects its clients over a few seconds and exits with code 0. SIGTERM has the same effect. Channels keep their state and messages, and clients that reconnect within state_events.reconnect_grace cause no events. The node rejoins when it is restarted.

If new nodes are still copying files with past usage, the node waits for them first.

If a service manager restarts the process automatically, stop the node through that manager instead. The last node of a cluster cannot be drained.

Examples:
  innkeeper drain --admin 10.0.0.2:8180
  innkeeper drain e1d6nr2l5cg0 --admin 10.0.0.1:8180`
}

const (
	drainPoll = 100 * time.Millisecond // between two looks at a node that is drained
	// drainPatience is how long nothing may be heard of the cluster before it is given up: a node that is gone takes its
	// admin API with it, and what is told of it may come late.
	drainPatience = 5 * time.Second
)

type drainAnswer struct{ Draining string }

func (c DrainCmd) request(env terminal.Env) (drainAnswer, error) {
	if c.Node == "" {
		return post[drainAnswer](env, c.OperatorFlags, nil, "cluster", "drain")
	}
	return postToMember[drainAnswer](env, c.OperatorFlags, nil, c.Node, "drain")
}

// Run has the node drained and tells how far it is, until it has stopped.
func (c DrainCmd) Run(env terminal.Env) error {
	began, out := time.Now(), env.Stdout
	if c.JSON {
		env.Stdout = io.Discard // how far it is
	}
	got, err := c.request(env)
	if err != nil {
		return err
	}
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	fmt.Fprintf(env.Stdout, "%s is being drained\n", got.Draining)
	d := newDrainWatch(env, got.Draining, c.Node == "")
	if err := d.follow(ctx, base); err != nil {
		return err
	}
	env.Stdout = out
	took := time.Since(began).Seconds()
	return c.tell(env, map[string]any{"drained": got.Draining, "seconds": took}, "%s has stopped after %.1f s\n", got.Draining, took)
}

// drainWatch tells how far a node is that is being drained.
type drainWatch struct {
	env  terminal.Env
	node string
	left int // partitions it owned when last seen; -1 if that is unknown
	// itself is set if the last response came from the drained node.
	itself bool
}

// newDrainWatch returns the watch for a node. itself says that this node has answered the request to drain it.
func newDrainWatch(env terminal.Env, node string, itself bool) *drainWatch {
	d := &drainWatch{env: env, node: node, left: -1, itself: itself}
	if cluster.IsGateway(node) { // it owns no partitions, so it can stop before the first poll
		d.left = 0
	}
	return d
}

// follow looks until the node is gone.
func (d *drainWatch) follow(ctx context.Context, base apiclient.Client) error {
	heard := time.Now()
	for {
		s, err := apiclient.Get[cluster.Status](ctx, base, "/cluster")
		_, refused := errors.AsType[*apiclient.Refusal](err)
		switch {
		case ctx.Err() != nil:
			return errors.New("no longer watching; the node continues to drain")
		case err == nil:
			heard, d.itself = time.Now(), s.Node == d.node
			if gone := d.see(s); gone {
				return nil
			}
		case d.left == 0 && d.itself && (!refused || time.Since(heard) > drainPatience):
			return nil // it is gone, though a proxy before it may go on answering
		case time.Since(heard) > drainPatience && d.left < 0:
			return fmt.Errorf("it no longer responds; to see whether its partitions have moved, run innkeeper cluster members on another node: %w", err)
		case time.Since(heard) > drainPatience:
			return fmt.Errorf("it no longer responds, and it had %s left when last seen: %w", plural.Count(d.left, "partition"), err)
		}
		sleep.For(ctx, drainPoll)
	}
}

// see tells what is new, and whether the node is gone.
func (d *drainWatch) see(s cluster.Status) (gone bool) {
	for _, m := range s.Members {
		if m.Node != d.node || m.State == "joining" {
			continue
		}
		if m.State == "dead" {
			return true
		}
		if m.Owned != d.left {
			d.left = m.Owned
			if d.left > 0 {
				fmt.Fprintf(d.env.Stdout, "  %s left\n", plural.Count(d.left, "partition"))
			} else {
				fmt.Fprintln(d.env.Stdout, "  all partitions have moved; redirecting clients to other nodes")
			}
		}
		return false
	}
	return true
}
