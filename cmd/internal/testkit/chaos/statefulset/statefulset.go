// Package statefulset decides what Kubernetes does to the pods of a StatefulSet. It is pure: the state of the pods goes in,
// what to create and delete comes out. It follows updateStatefulSet of the StatefulSet controller and the thresholds of the
// kubelet's probes; what a test bed does not need, such as failed pods and OnDelete, is left out.
//
// Read [Set.Next] for starts, scaling and rolling updates, [Set.MayEvict] for drains of nodes, and [Probe].
package statefulset

import (
	"cmp"
	"slices"
)

// Set is the specification of a StatefulSet.
type Set struct {
	Replicas int
	Parallel bool // podManagementPolicy: Parallel; else OrderedReady
	Revision int  // of the pod template
	// Partition is that of the rolling update: pods with a lower ordinal stay as they are, and come back at revision Previous.
	Partition, Previous int
}

// Pod is what the controller sees of a pod.
type Pod struct {
	Ordinal, Revision  int
	Ready, Terminating bool
}

func (p Pod) isAvailable() bool { return p.Ready && !p.Terminating }

// Action creates a pod, or deletes it.
type Action struct {
	Delete   bool
	Ordinal  int
	Revision int // of a pod to create
}

// Next returns what to do now. There is at most one pod of each ordinal: a deleted one has to be gone before it is replaced.
func (s Set) Next(pods []Pod) []Action {
	replicas := make([]*Pod, s.Replicas)
	var condemned []Pod
	for _, p := range pods {
		if p.Ordinal < s.Replicas {
			replicas[p.Ordinal] = &p
		} else {
			condemned = append(condemned, p)
		}
	}
	slices.SortFunc(condemned, func(a, b Pod) int { return cmp.Compare(b.Ordinal, a.Ordinal) })
	var actions []Action
	for i, p := range replicas {
		if p == nil {
			actions = append(actions, Action{Ordinal: i, Revision: s.revision(i)})
		}
		if !s.Parallel && (p == nil || !p.isAvailable()) {
			return actions // its successors wait for it
		}
	}
	for i, p := range condemned {
		switch {
		case !s.Parallel && (p.Terminating || !p.Ready && slices.ContainsFunc(condemned[i+1:], func(p Pod) bool { return !p.isAvailable() })):
			return actions // one goes after the other, and the unavailable one with the lowest ordinal first
		case p.Terminating:
			continue
		}
		actions = append(actions, Action{Delete: true, Ordinal: p.Ordinal})
		if !s.Parallel {
			return actions
		}
	}
	for i := s.Replicas - 1; i >= s.Partition; i-- {
		p := replicas[i]
		if p != nil && p.Revision != s.Revision && !p.Terminating {
			return append(actions, Action{Delete: true, Ordinal: i})
		}
		if p == nil || !p.isAvailable() {
			return actions // the update waits for it
		}
	}
	return actions
}

func (s Set) revision(ordinal int) int {
	if ordinal < s.Partition {
		return s.Previous
	}
	return s.Revision
}

// IsSettled tells whether the pods are what the set asks for, and all of them are ready.
func (s Set) IsSettled(pods []Pod) bool {
	return len(pods) == s.Replicas && len(s.Next(pods)) == 0 && !slices.ContainsFunc(pods, func(p Pod) bool { return !p.isAvailable() })
}

// MayEvict tells whether a PodDisruptionBudget with maxUnavailable lets a pod be evicted, as a drain of its node asks for.
func (s Set) MayEvict(pods []Pod, ordinal, maxUnavailable int) bool {
	available, ready := 0, false
	for _, p := range pods {
		if p.isAvailable() {
			available++
			ready = ready || p.Ordinal == ordinal
		}
	}
	if needed := s.Replicas - maxUnavailable; ready {
		return available > needed
	} else {
		return available >= needed // it is not missed
	}
}
