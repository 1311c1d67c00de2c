package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node"
)

// eachNode asks all nodes that are alive, one after the other, at their admin addresses. missing tells which of them gave no
// answer. A refusal of the node that was named, and errFound, end it.
func eachNode(ctx context.Context, env terminal.Env, f apiclient.OperatorFlags, ask func(m cluster.MemberStatus, at apiclient.Client) error) (missing, err error) {
	base, err := f.Open(env)
	if err != nil {
		return nil, err
	}
	s, err := apiclient.Get[cluster.Status](ctx, base, "/cluster")
	if err != nil {
		return nil, err
	}
	// While a restarted node joins, the members list its former boot too, maybe at another address.
	answered, problems := map[string]bool{}, map[string]string{}
	for _, m := range s.Members {
		if m.State == "dead" || answered[m.Node] {
			continue
		}
		at := base
		if m.Node != s.Node {
			host := node.Reachable(m.Admin, m.Cluster)
			if host == "" {
				problems[m.Node] = "it has no admin address"
				continue
			}
			at = base.On(host)
		}
		err := ask(m, at)
		switch {
		case err == nil:
			answered[m.Node] = true
			delete(problems, m.Node)
		case m.Node == s.Node, errors.Is(err, errFound), ctx.Err() != nil:
			return nil, err
		default:
			problems[m.Node] = err.Error()
		}
	}
	if len(problems) > 0 {
		text := "some nodes are unreachable; query them at their own admin addresses:"
		for _, node := range slices.Sorted(maps.Keys(problems)) {
			text += "\n" + node + ": " + problems[node]
		}
		return errors.New(text), nil
	}
	return nil, nil
}

// anotherAt is the error of an address at which another node answers than the one that announces it, as with a loopback address.
func anotherAt(at apiclient.Client) error {
	return fmt.Errorf("from this machine, %s reaches a different node", at.Host)
}
