package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"innkeeper/cluster"
)

type drainCmd struct {
	adminFlags
	Node string `arg:"" optional:"" filled:"" help:"Node ID or name, as shown by innkeeper cluster members. Default: the node at the admin address."`
}

func (drainCmd) Help() string {
	return `The node hands over its partitions and, if it is the leader, its leadership. It then disconnects its clients over a few seconds and exits with code 0. SIGTERM has the same effect. Channels keep their state and messages, and clients that reconnect within the vacate delay cause no events. The node rejoins when it is restarted.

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

// Run has the node drained and tells how far it is, until it has stopped.
func (c drainCmd) Run(w world) error {
	path := []string{"cluster", "drain"}
	if c.Node != "" {
		id, err := c.nodeID(w, c.Node)
		if err != nil {
			return err
		}
		path = []string{"cluster", "members", segment(id), "drain"}
	}
	began, out := time.Now(), w.stdout
	if c.JSON {
		w.stdout = io.Discard // how far it is
	}
	got, err := post[struct{ Draining string }](w, c.operatorFlags, nil, path...)
	if err != nil {
		return err
	}
	base, err := c.open(w, "admin", c.Admin)
	if err != nil {
		return err
	}
	ctx, cancel := w.untilSignal()
	defer cancel()
	fmt.Fprintf(w.stdout, "%s is being drained\n", got.Draining)
	d := drainWatch{w: w, node: got.Draining, left: -1}
	if err := d.follow(ctx, base); err != nil {
		return err
	}
	w.stdout = out
	took := time.Since(began).Seconds()
	return c.tell(w, map[string]any{"drained": got.Draining, "seconds": took}, "%s has stopped after %.1f s\n", got.Draining, took)
}

// drainWatch tells how far a node is that is being drained.
type drainWatch struct {
	w    world
	node string
	left int // partitions it owned when last seen
}

// follow looks until the node is gone.
func (d *drainWatch) follow(ctx context.Context, base remote) error {
	heard, itself := time.Now(), false // whether it is the node itself that answers
	for {
		s, err := get[cluster.Status](ctx, base, "/cluster")
		_, refused := errors.AsType[*refusal](err)
		switch {
		case ctx.Err() != nil:
			return errors.New("no longer watching; the node continues to drain")
		case err == nil:
			heard, itself = time.Now(), s.Node == d.node
			if gone := d.see(s); gone {
				return nil
			}
		case d.left == 0 && itself && (!refused || time.Since(heard) > drainPatience):
			return nil // it is gone, though a proxy before it may go on answering
		case time.Since(heard) > drainPatience:
			return fmt.Errorf("it no longer responds, and it had %d partitions left when last seen: %w", d.left, err)
		}
		select {
		case <-time.After(drainPoll):
		case <-ctx.Done():
		}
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
				fmt.Fprintf(d.w.stdout, "  %d partitions left\n", d.left)
			} else {
				fmt.Fprintln(d.w.stdout, "  all partitions have moved; redirecting clients to other nodes")
			}
		}
		return false
	}
	return true
}
