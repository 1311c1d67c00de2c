package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node"
)

const (
	// transitPatience is how long a command waits for a node that is joining or leaving and does not answer.
	transitPatience = 10 * time.Second
	transitPoll     = 250 * time.Millisecond
)

// nodeQuestion asks one node. It may use only routes that nodes relay, and it is repeated after a failure.
type nodeQuestion func(m cluster.MemberStatus, at apiclient.Client) error

// eachNode asks all running nodes, one after the other. missing tells which of them gave no answer. A refusal of the node that was
// named, and errFound, end it.
func eachNode(ctx context.Context, env terminal.Env, f apiclient.OperatorFlags, ask nodeQuestion) (missing, err error) {
	base, err := f.Open(env)
	if err != nil {
		return nil, err
	}
	return askMembers(ctx, base, ask)
}

// askMembers implements eachNode. It waits until the nodes that are joining or leaving have answered or are gone.
func askMembers(ctx context.Context, base apiclient.Client, ask nodeQuestion) (missing, err error) {
	answered, problems := map[string]bool{}, map[string]string{}
	inTransit := map[string]bool{}
	for deadline := time.Now().Add(transitPatience); ; {
		s, err := apiclient.Get[cluster.Status](ctx, base, "/cluster")
		if err != nil {
			return nil, err
		}
		maps.DeleteFunc(problems, func(node, _ string) bool { return inTransit[node] })
		failed, waits := maps.Clone(problems), false
		// While a restarted node joins, the members list its former boot too, maybe at another address.
		for _, m := range s.Members {
			if m.State == "dead" || answered[m.Node] || failed[m.Node] != "" {
				continue
			}
			inTransit[m.Node] = inTransit[m.Node] || m.State != "alive"
			if m.Node == s.Node {
				err = ask(m, base)
			} else {
				err = askOther(ctx, base, m, ask)
			}
			switch {
			case err == nil:
				answered[m.Node] = true
				delete(problems, m.Node)
			case m.Node == s.Node, errors.Is(err, errFound), ctx.Err() != nil:
				return nil, err
			default:
				problems[m.Node], waits = err.Error(), waits || inTransit[m.Node]
			}
		}
		if !waits || time.Now().After(deadline) || !sleep.For(ctx, transitPoll) {
			return unreachableNodes(problems), nil
		}
	}
}

// askOther asks a node at its admin address. If that fails, it asks through base, because the cluster's links work before the name of
// a new node resolves, and also where its admin address is not reachable from this machine.
func askOther(ctx context.Context, base apiclient.Client, m cluster.MemberStatus, ask nodeQuestion) error {
	err := errors.New("it has no admin address")
	if host := node.Reachable(m.Admin, m.Cluster); host != "" {
		err = ask(m, base.On(host))
	}
	if err == nil || errors.Is(err, errFound) {
		return err
	}
	if relayed := base.RelayedTo(m.Node); reaches(ctx, relayed, m.Node) {
		return ask(m, relayed)
	}
	return err
}

// reaches reports whether a node answers the requests of a client.
func reaches(ctx context.Context, at apiclient.Client, node string) bool {
	at = at.At()
	at.RawQuery = "limit=1"
	page, err := apiclient.Get[struct{ Node string }](ctx, at, "/connections")
	return err == nil && page.Node == node
}

// unreachableNodes returns an error that lists the problems by node, or nil if there are none.
func unreachableNodes(problems map[string]string) error {
	if len(problems) == 0 {
		return nil
	}
	text := "some nodes are unreachable; query them at their own admin addresses:"
	for _, node := range slices.Sorted(maps.Keys(problems)) {
		text += "\n" + node + ": " + problems[node]
	}
	return errors.New(text)
}

// anotherAt is the error of an address at which another node answers than the one that announces it, as with a loopback address.
func anotherAt(at apiclient.Client) error {
	return fmt.Errorf("from this machine, %s reaches a different node", at.Host)
}
