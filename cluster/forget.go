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
func forgotten(view *View, known memberHistory, servers func() []Server, now time.Duration) (nodes []string) {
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

// pruner selects the dead core nodes that the leader removes from the member list.
type pruner struct {
	*leaderLoop
	history memberHistory

	checking  bool
	nextCheck time.Duration // boottime
	unneeded  uint64        // the version of the view for which no disk of a former member was needed
}

// expired is forgotten, without the nodes whose disks may still be needed.
func (p *pruner) expired(view *View, now time.Duration) []string {
	nodes := forgotten(view, p.history, p.cfg.Log.Servers, now)
	if len(nodes) > 0 && p.disksNeeded(view, now) {
		nodes = nodes[:max(0, len(nodes)-neededMost)]
	}
	return nodes
}

// disksNeeded reports whether a live node may lack messages that only a former member has. It checks in the background, and returns
// true until the result is known.
func (p *pruner) disksNeeded(view *View, now time.Duration) bool {
	if p.cfg.Needed == nil || p.unneeded == view.Version {
		return false
	}
	if p.checking || now < p.nextCheck {
		return true
	}
	p.checking, p.nextCheck = true, now+needsAgain
	p.background(needsFor, func(ctx context.Context) func() {
		err := p.cfg.Needed(ctx)
		return func() {
			if p.checking = false; err == nil {
				p.unneeded = view.Version
			} else {
				p.log.Debug("keeping dead members because their disks may hold stored messages", "reason", err)
			}
		}
	})
	return true
}
