package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"
)

const (
	// forgetAfter is how long a node that was stopped in order is listed as a member once it is no server of the log.
	forgetAfter = time.Hour
	// forgetBeyond is how many of them are listed at most. Clusters whose nodes always begin with an empty disk leave many. As many
	// crashed ones are listed besides: they stay for longer, since stored messages that only they have are given up with them.
	forgetBeyond = 32

	// needsAgain is how long the leader waits before it asks again whether disks of former members are still needed.
	needsAgain = time.Minute
	needsFor   = 5 * time.Second // how long that may take
	// neededMost is how many members are kept at most because others may need their disks.
	neededMost = 256
)

// forgotten lists the nodes that need not be members any more. One that comes back all the same joins as a new node.
func forgotten(view *View, known chronicle, servers func() []Server, now time.Duration) (nodes []string) {
	old := func(node string) bool { return now-known[node].since >= forgetAfter }
	var left, crashed []string
	for _, m := range view.Members {
		if m.Left() {
			left = append(left, m.Node)
		} else if m.State == Dead {
			crashed = append(crashed, m.Node)
		}
	}
	if !slices.ContainsFunc(left, old) && max(len(left), len(crashed)) <= forgetBeyond {
		return nil
	}
	serves := map[string]bool{}
	for _, s := range servers() {
		serves[s.ID] = true
	}
	// split sorts by age what is no server, and parts it where forgetBeyond are left.
	split := func(list []string) (surplus, rest []string) {
		list = slices.DeleteFunc(list, func(node string) bool { return serves[node] })
		slices.SortStableFunc(list, func(a, b string) int { return cmp.Compare(known[a].since, known[b].since) })
		n := max(0, len(list)-forgetBeyond)
		return list[:n], list[n:]
	}
	surplus, rest := split(left)
	nodes = append(nodes, surplus...)
	for _, node := range rest {
		if old(node) {
			nodes = append(nodes, node)
		}
	}
	surplus, _ = split(crashed)
	for _, node := range surplus {
		if old(node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// forget commits that the nodes in forgotten are no members any more, unless their disks are needed. It is false when there is nothing
// to commit.
func (d *desk) forget(view *View, now time.Duration) bool {
	nodes := forgotten(view, d.members, d.c.cfg.Log.Servers, now)
	if len(nodes) > 0 && d.needed(view, now) {
		nodes = nodes[:max(0, len(nodes)-neededMost)]
	}
	if len(nodes) == 0 {
		return false
	}
	d.commit(MembershipChange{IfVersion: view.Version, Forget: nodes, TimeMs: time.Now().UnixMilli()}, nil)
	return true
}

// needed says whether a live node may lack what only the disk of a former member has. It asks in the background, and says yes until it
// knows.
func (d *desk) needed(view *View, now time.Duration) bool {
	if d.c.cfg.Needed == nil || d.spare == view.Version {
		return false
	}
	if d.busy.needs || now < d.needsNext {
		return true
	}
	d.busy.needs, d.needsNext = true, now+needsAgain
	d.background(needsFor, func(ctx context.Context) func() {
		err := d.c.cfg.Needed(ctx)
		return func() {
			d.busy.needs = false
			if err == nil {
				d.spare = view.Version // a change of members or owners since makes it void
				return
			}
			d.c.log.Debug("keeping dead members because their disks may hold stored messages", "reason", err)
		}
	})
	return true
}
