package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// podPlan is what one round does.
type podPlan struct {
	seed     uint64
	parallel bool // podManagementPolicy: Parallel; else OrderedReady
	volumes  bool // persistent; else every pod begins with an empty directory
	first    int  // pods that found the cluster
	steps    []podStep
}

// podSteps are all but numbers and the start.
var podSteps = []podStep{podUpdate, podCanary, podDrain, podLose, podReplace, podSwap}

// podStep is one change that an operator, or the cloud, makes to the StatefulSet. A number scales it.
type podStep string

const (
	podStart   podStep = "start"             // of the first pods
	podUpdate  podStep = "update"            // a rolling update, from the highest ordinal down
	podCanary  podStep = "canary"            // the same, at first of the highest ordinal alone
	podDrain   podStep = "drain"             // each pod is evicted when the PodDisruptionBudget lets it, in any order
	podLose    podStep = "lose"              // the machine of one pod is lost; the pod comes back elsewhere
	podReplace podStep = "replace"           // all machines are lost at once; pods come back elsewhere with their volumes
	podSwap    podStep = "replace-addresses" // the same, and every pod gets the address that another one had
)

func (s podStep) replicas() (n int, ok bool) {
	n, err := strconv.Atoi(string(s))
	return n, err == nil && n >= 1 && n <= 9
}

// isTotal tells whether no node of a cluster lives through the step, so that messages are lost.
func (s podStep) isTotal(replicas int) bool {
	_, scales := s.replicas()
	return s == podReplace || s == podSwap || replicas == 1 && !scales
}

// losesAll tells whether pods with empty disks come to a step through which no node lives. That would be a new cluster.
func (p podPlan) losesAll() bool {
	replicas := p.first
	for _, s := range p.steps {
		if s.isTotal(replicas) {
			return true
		}
		if n, ok := s.replicas(); ok {
			replicas = n
		}
	}
	return false
}

// drawPods makes the plan of a seed. Four seeds in a row have each kind of StatefulSet once.
func drawPods(seed uint64) podPlan {
	rng := rand.New(rand.NewPCG(seed, 0))
	pick := func(of ...[]podStep) []podStep { return of[rng.IntN(len(of))] }
	p := podPlan{seed: seed, parallel: seed%2 == 1, volumes: seed/2%2 == 0, first: 3}
	tours := [][]podStep{
		pick([]podStep{podUpdate}, []podStep{podUpdate}, []podStep{podCanary}, []podStep{podDrain}),
		pick([]podStep{"5", "3"}, []podStep{"1", "3"}, []podStep{"1", "3", "5", "3"}, []podStep{"5", podUpdate, "3"}),
	}
	if p.volumes {
		tours = append(tours, pick([]podStep{podReplace}, []podStep{podSwap}, []podStep{podLose, podReplace}, []podStep{podSwap, podLose}))
	} else {
		tours = append(tours, pick(nil, []podStep{podLose}))
	}
	rng.Shuffle(len(tours), func(i, j int) { tours[i], tours[j] = tours[j], tours[i] })
	if rng.IntN(4) == 0 {
		p.first = 1
		tours = append([][]podStep{{"3"}}, tours...)
	}
	p.steps = slices.Concat(tours...)
	return p
}

// set takes over what the command line says instead of the seed; "" leaves it.
func (p *podPlan) set(policy, disks, steps string) error {
	if steps != "" {
		p.first, p.steps = 3, nil
	}
	switch policy {
	case "":
	case "ordered", "parallel":
		p.parallel = policy == "parallel"
	default:
		return fmt.Errorf("-policy %q: must be ordered or parallel", policy)
	}
	switch disks {
	case "":
	case "kept", "empty":
		if p.volumes = disks == "kept"; !p.volumes {
			p.steps = slices.DeleteFunc(p.steps, func(s podStep) bool { return s == podReplace || s == podSwap })
		}
	default:
		return fmt.Errorf("-disks %q: must be kept or empty", disks)
	}
	if steps != "" {
		for name := range strings.SplitSeq(steps, ",") {
			s := podStep(strings.TrimSpace(name))
			if first, ok := strings.CutPrefix(string(s), "start "); ok && len(p.steps) == 0 {
				if n, ok := podStep(first).replicas(); ok {
					p.first = n
					continue
				}
			}
			if _, ok := s.replicas(); !ok && !slices.Contains(podSteps, s) {
				return fmt.Errorf("-steps: %q is neither a number of pods from 1 to 9 nor one of %v", s, podSteps)
			}
			p.steps = append(p.steps, s)
		}
	}
	if !p.volumes && p.losesAll() {
		return errors.New("-steps: when all pods are replaced while their disks are empty, the cluster is lost; use -disks kept")
	}
	return nil
}

func (p podPlan) String() string {
	policy, disks := "OrderedReady", "every pod begins with an empty disk"
	if p.parallel {
		policy = "Parallel"
	}
	if p.volumes {
		disks = "persistent volumes"
	}
	return fmt.Sprintf("seed %d: %s, %s, at first %d", p.seed, policy, disks, p.first)
}
