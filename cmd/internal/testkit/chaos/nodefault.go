package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"innkeeper/cmd/internal/testkit/damage"
)

// Node faults leave a node running, or let it return, in a bad state. G10 promises that they stay on that node.
const (
	clockOffset kind = "clock offset" // the node restarts with a wrong clock, then the others restart in turn
	clockStep   kind = "clock step"   // the clock of the running node steps, and later steps back
	diskSlow    kind = "disk slow"    // the file system is frozen most of the time
	diskHang    kind = "disk hang"    // the file system is frozen
	diskLow     kind = "low space"    // 2% of the file system is free
	noSpace     kind = "no space"     // nothing is free
	stalling    kind = "stalls"       // the process repeatedly stops for 2 s and runs for 0.5 s
	bitFlip     kind = "bit flip"
	truncation  kind = "truncation"
	restoreOne  kind = "restore"         // the node is killed and returns with an older copy of its data directory
	restoreAll  kind = "restore all"     // the same, but all nodes are killed
	midPublish  kind = "kill in publish" // all nodes are killed while publishes are in flight
)

var nodeFaultKinds = []kind{
	clockOffset, clockStep, diskSlow, diskHang, diskLow, noSpace, bitFlip, truncation, restoreOne, restoreAll, midPublish,
	stalling,
}

func (k kind) isNodeFault() bool { return slices.Contains(nodeFaultKinds, k) }

// needsVolume reports whether the fault acts on a file system of the node's own.
func (k kind) needsVolume() bool {
	return slices.Contains([]kind{diskSlow, diskHang, diskLow, noSpace}, k)
}

// destroysData reports whether the fault can destroy the node's copy of acknowledged messages.
func (k kind) destroysData() bool {
	return slices.Contains([]kind{bitFlip, truncation, restoreOne, restoreAll}, k)
}

// nodeFaultParams are the parameters of a node fault besides its kind and duration.
type nodeFaultParams struct {
	offset  time.Duration // clockOffset, clockStep
	file    damage.Kind   // bitFlip, truncation
	running bool          // bitFlip: the node keeps running
}

// detail describes the parameters for reports.
func (p nodeFaultParams) detail() string {
	switch {
	case p.offset != 0:
		return p.offset.String()
	case p.running:
		return p.file.Name + ", running"
	}
	return p.file.Name
}

// clockOffsets lie on either side of a lease, the in-memory retention and the persist time.
var clockOffsets = []time.Duration{3 * time.Second, 90 * time.Second, 2 * time.Hour, 400 * 24 * time.Hour}

// nodeFaultOverhead is about how long the cluster needs to become healthy before and after a node fault.
const nodeFaultOverhead = 10 * time.Second

// mixNodeFaults inserts a node fault before every second fault of a schedule, postpones the rest, and drops what no longer
// fits into length. Kinds come in shuffled rounds. All faults that destroy data hit the same node, because two copies of a
// message cannot survive damage to two disks.
func mixNodeFaults(faults []fault, seed uint64, length time.Duration, volumes bool) (mixed []fault) {
	rng := rand.New(rand.NewPCG(seed, 2))
	victim := rng.IntN(1 << 16)
	var round []kind
	var shift time.Duration
	for i, f := range faults {
		if f.at += shift; f.at >= length {
			break
		}
		if i%2 == 0 {
			if len(round) == 0 {
				round = slices.DeleteFunc(slices.Clone(nodeFaultKinds), func(k kind) bool { return k.needsVolume() && !volumes })
				rng.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
			}
			n := drawNodeFault(rng, round[0])
			if n.at, round = f.at, round[1:]; n.kind.destroysData() {
				n.pick, n.lead = victim, false
			}
			mixed = append(mixed, n)
			shift += n.lasts + nodeFaultOverhead
			f.at += n.lasts + nodeFaultOverhead
		}
		mixed = append(mixed, f)
	}
	return mixed
}

func drawNodeFault(rng *rand.Rand, k kind) fault {
	f := fault{kind: k, lasts: time.Duration(2+rng.IntN(4)) * time.Second, lead: rng.IntN(2) == 0, pick: rng.IntN(1 << 16)}
	switch {
	case k == clockOffset || k == clockStep:
		f.offset = clockOffsets[rng.IntN(len(clockOffsets))] * time.Duration(1-2*rng.IntN(2))
	case k.needsVolume():
		f.lasts *= 3
	case k == bitFlip || k == truncation:
		f.file = damage.Kinds[rng.IntN(len(damage.Kinds))]
		f.running = k == bitFlip && !f.file.AfterStop && rng.IntN(2) == 0
	}
	return f
}

// title names a fault and its parameters.
func (f fault) title() string {
	if detail := f.detail(); detail != "" {
		return fmt.Sprintf("%s (%s)", f.kind, detail)
	}
	return string(f.kind)
}
