package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"innkeeper/transport/admin"
)

// namedWithin is how long after the start of a fault the status must name it.
const namedWithin = 30 * time.Second

// Kinds of problems that several faults share.
var (
	absent   = []string{"node_down", "node_unreachable", "node_unresponsive"}
	stopped  = append([]string{"node_stopped"}, absent...)
	isolated = append([]string{"link_relayed", "no_lease"}, absent...)
	headless = []string{"no_quorum", "no_leader"}
)

// symptoms lists, for each fault, the kinds of problems that name it. A problem about a node counts only if the fault hit that node.
var symptoms = map[kind][]string{
	kill: absent, pause: absent, dark: absent, term: stopped, drain: stopped, rolling: stopped, powerCut: headless,
	cut: isolated, mute: isolated, deaf: isolated, refuse: isolated,
	cutPair: {"link_relayed", "node_unreachable"}, refusePair: {"link_relayed", "node_unreachable"},
	loss: append([]string{"link_slow"}, isolated...), slow: append([]string{"link_slow"}, isolated...),
	hookFails: {"rule_failing"}, hookCuts: {"rule_failing"},
	hookHangs: {"rule_degraded"}, // a request fails only at its deadline, which is later than namedWithin

	clockOffset: {"clock_offset"}, clockStep: {"clock_offset"}, stalling: {"node_impaired"},
	diskFull: {"disk_failing"}, diskSlow: {"disk_failing"}, diskHang: {"disk_failing"}, noSpace: {"disk_failing"}, diskLow: {"disk_low", "disk_failing"},
	bitFlip: {"data_repaired"}, truncation: {"data_repaired"}, restoreOne: {"data_repaired"},
	restoreAll: headless, midPublish: headless,

	burst: {"node_overloaded", "link_slow"}, readStorm: {"node_overloaded", "link_slow"}, burstKill: absent,

	freezeAll: append([]string{"cpu_starved", "no_lease"}, headless...), memoryFull: {"app_out_of_memory"}, gatewayKill: stopped,
	workerKill: {"workers_lacking"}, workerPause: {"workers_lacking"},
}

// health asks a node what innkeeper status shows.
func (p *proc) health(ctx context.Context) (admin.Health, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var answer struct{ Health admin.Health }
	_, err := operator.Call(ctx, "GET", p.Admin, "/cluster?health=true", &answer)
	return answer.Health, err
}

// naming returns the problem that names a fault, if there is one. victim is a node ID, or "" if the fault is not about one node.
func naming(h admin.Health, k kind, victim string) (admin.Problem, bool) {
	for _, p := range h.Problems {
		if slices.Contains(symptoms[k], p.Kind) && (victim == "" || p.Node == victim) {
			return p, true
		}
	}
	return admin.Problem{}, false
}

// statusWatch polls the status until it names a fault.
type statusWatch struct {
	done chan struct{} // closed when the fault is named or the time is over
	said string
	err  error
}

// watchStatus starts to watch for a fault that begins now. It does not ask a node that is hit alone, because an operator may not reach it.
func (ps *processes) watchStatus(ctx context.Context, b *blow) *statusWatch {
	asked, victim := ps.procs, ""
	switch {
	case len(b.nodes) != 1 || slices.Equal(symptoms[b.kind], headless) || b.kind == burst || b.kind == readStorm:
	case b.kind == cutPair || b.kind == refusePair || b.kind.destroysData(): // either end of a link, or the leader, may report these
	default:
		asked, victim = slices.Delete(slices.Clone(ps.procs), b.nodes[0], b.nodes[0]+1), ps.procs[b.nodes[0]].id
	}
	w, began := &statusWatch{done: make(chan struct{})}, time.Now()
	ctx, cancel := context.WithTimeout(ctx, namedWithin)
	var polling sync.WaitGroup
	var first sync.Once
	last := make([]string, len(asked))
	for i, p := range asked {
		polling.Go(func() {
			for ; ctx.Err() == nil; pass(ctx, 100*time.Millisecond) {
				h, err := p.health(ctx)
				if problem, ok := naming(h, b.kind, victim); ok {
					first.Do(func() {
						w.said = fmt.Sprintf("after %.1f s the status said %q", time.Since(began).Seconds(), problem.Summary)
					})
					cancel()
				} else if err == nil {
					last[i] = fmt.Sprint(p.Name, ": ", h)
				}
			}
		})
	}
	go func() {
		defer close(w.done)
		polling.Wait()
		if cancel(); w.said == "" {
			w.err = fmt.Errorf("the status did not name the fault %q within %v; the last answers were %q", b.title(), namedWithin, last)
		}
	}()
	return w
}

// result waits for the end of the watch.
func (w *statusWatch) result() (said string, err error) {
	<-w.done
	return w.said, w.err
}

// sustain waits while a fault lasts. A watched fault also lasts until the status names it, so that a busy machine does not fail the check.
func (b *blow) sustain(ctx context.Context) {
	pass(ctx, b.lasts)
	if b.watch != nil {
		<-b.watch.done
	}
}

// awaitHealthyStatus waits until each node has reported a healthy cluster. Test clusters in network namespaces may have no secret.
func (ps *processes) awaitHealthyStatus(ctx context.Context) error {
	for _, p := range ps.procs {
		var h admin.Health
		var err error
		if !poll(ctx, readyMax, func() bool {
			h, err = p.health(ctx)
			return err == nil && h.Status != "" && !slices.ContainsFunc(h.Problems, func(p admin.Problem) bool { return p.Severity != admin.Info && p.Kind != "no_secret" })
		}) {
			return errors.Join(fmt.Errorf("the status on %s is not healthy %v after the fault: %v", p.Name, readyMax, h), err)
		}
	}
	return nil
}
