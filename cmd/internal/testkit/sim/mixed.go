package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"innkeeper/cmd/internal/testkit/damage"
)

// crashSpan is the length of a series of crashes and network faults between two node faults.
const crashSpan = 8 * time.Second

// clockOffsets are drawn in both directions. They lie on either side of a lease, the in-memory retention and the persist time.
var clockOffsets = []time.Duration{3 * time.Second, 90 * time.Second, 10 * time.Minute, 2 * time.Hour, 400 * 24 * time.Hour}

// Mixed draws a schedule in which node faults alternate with series of the faults that Random draws. All faults that destroy
// data hit the same node, because two copies of a message cannot survive damage to two disks.
func Mixed(rng *rand.Rand, span time.Duration, o Options, names []NodeFault) Schedule {
	o = o.withDefaults()
	victim := rng.IntN(o.Nodes)
	var out Schedule
	for at := 2 * time.Second; at < span; {
		f := drawNodeFault(rng, names[rng.IntN(len(names))])
		f.At, f.Node = at, victim
		if !f.Name.destroysData() {
			f.Node, f.Leader = rng.IntN(o.Nodes), rng.IntN(3) == 0
		}
		if (f.Name == ClockOffset || f.Name == ClockStep) && !f.Leader {
			o.aimAtGateway(rng, &f, 0)
		}
		out = append(out, f)
		at += f.For
		for _, crash := range Random(rng, crashSpan, o) {
			// Node faults cover the disk, and Replace would discard a second one.
			if crash.At += at; !slices.Contains([]FaultKind{SlowDisk, BadDisk, FullDisk, Replace}, crash.Kind) {
				out = append(out, crash)
			}
		}
		at += crashSpan + replicateWait
	}
	return out
}

func drawNodeFault(rng *rand.Rand, name NodeFault) Fault {
	f := Fault{Kind: Faulty, Name: name, For: between(rng, time.Second, 8*time.Second)}
	switch name {
	case ClockOffset, ClockStep:
		f.Offset = clockOffsets[rng.IntN(len(clockOffsets))] * time.Duration(1-2*rng.IntN(2))
	case DiskSlow:
		f.For, f.Delay = 2*f.For, between(rng, 10*time.Millisecond, 2*time.Second)
	case DiskHang, DiskLow, DiskFull:
		f.For = between(rng, 500*time.Millisecond, 25*time.Second)
	case BitFlip, Truncation:
		f.File, f.Share, f.Stopped = damage.Kinds[rng.IntN(len(damage.Kinds))], rng.Float64(), rng.IntN(2) == 0
	case InterruptedTransfer:
		f.Peer, f.Delay = rng.IntN(6), time.Duration(rng.Int64N(int64(8*time.Millisecond))) // a transfer takes about that long
	case Stall:
		f.Delay = between(rng, time.Second, 2500*time.Millisecond)
	case ResyncHang, ResyncCrash, ResyncPowerLoss:
		f.For, f.Delay = 2*f.For, between(rng, 0, 100*time.Millisecond)
	case PublishBurst, ReadStorm, SlowSubscriber:
		drawOverload(rng, &f)
	case PartialCut:
		f.Shape, f.Peer = Shapes[rng.IntN(len(Shapes))], rng.IntN(6)
	case OneWayCut:
		f.Firewall, f.For = drawFirewall(rng), between(rng, 200*time.Millisecond, 40*time.Second)
	case LoseZone:
		f.Loss = Losses[rng.IntN(len(Losses))]
		fallthrough
	case PowerLoss:
		f.Delay = time.Duration(rng.Int64N(int64(4 * time.Millisecond))) // a publish takes about that long
	}
	return f
}

// describeNodeFault names a node fault and its parameters.
func (f Fault) describeNodeFault() string {
	switch f.Name {
	case ClockOffset, ClockStep:
		return fmt.Sprintf("%s by %v", f.Name, f.Offset)
	case DiskSlow, PowerLoss, InterruptedTransfer, Stall, ResyncHang, ResyncCrash, ResyncPowerLoss:
		return fmt.Sprintf("%s (%v)", f.Name, f.Delay)
	case PartialCut:
		return fmt.Sprintf("%s (%s)", f.Name, f.Shape)
	case PublishBurst, ReadStorm, SlowSubscriber:
		return fmt.Sprintf("%s at %d bytes/s (kill: %v)", f.Name, f.Bandwidth, f.Stopped)
	case OneWayCut:
		return fmt.Sprintf("%s (%s)", f.Name, f.Firewall)
	case LoseZone:
		return fmt.Sprintf("%s (%s)", f.Name, f.Loss)
	case BitFlip, Truncation:
		return fmt.Sprintf("%s of %s (stopped: %v)", f.Name, f.File.Name, f.needsStop())
	}
	return string(f.Name)
}
