package resources

import (
	"math"
	"runtime/metrics"
	"sync/atomic"
)

// Memory is judged by what the last garbage collection found in use plus what was admitted since: the heap as such is full of
// garbage shortly before each collection, however little is in use.

// shutAt is the share of the memory limit, in percent, at which a kind is refused, not counting what channels retain: package budget
// bounds that by app. It is admitted again at reopen percent less. What is above is for the clients that are there, and for the collector,
// which works the harder the less it has.
var shutAt = [numKinds]int64{Socket: 100, Client: 70, Channel: 70, Message: 80}

const reopen = 10

// Thresholds for all memory in use, in percent of the limit, in the order in which load is shed.
const (
	retainedAt  = 82 // what channels may fill after a failover
	fullAt      = 88 // new replicas are postponed, and new clients are refused if the reserve would reach it
	totalAt     = 92 // everything is refused
	totalReopen = 3
	// failoverExtra raises shutAt while the clients of a failed node return.
	failoverExtra = 12
	// These raise shutAt for the clients and channels of small apps. They stay below the threshold for messages.
	smallAppExtra, smallAppFailoverExtra = 8, 18
)

// ClientReserve is the part of the limit, below the threshold for new clients, that large apps must leave to small ones.
const ClientReserve = 1.0 / 64

// costs are what each kind takes beyond the bytes that are named when it is admitted. docs/deploy/sizing.md has them measured.
var costs = [numKinds]int64{Client: 16 << 10, Channel: 1 << 10}

// usage is a sample of the memory of this process.
type usage struct {
	live        int64  // in use, as of the last collection
	held        int64  // all that the runtime holds, which is what Go's memory limit is about
	collections uint64 // so far
	allocated   int64  // bytes so far, including those that were freed
}

// budget divides the memory limit. Samples come from one goroutine, admit may be called by any.
type budget struct {
	spent atomic.Int64           // admitted since the last collection
	most  [numKinds]atomic.Int64 // that spent may reach
	short [numKinds]atomic.Bool  // refused since the last sample
	// largeMost is most for the clients of large apps, and math.MaxInt64 unless the node is shared.
	largeMost atomic.Int64

	// Owned by the goroutine that samples.
	last     usage
	was      int64 // spent at the last sample
	shut     [numKinds]bool
	limit    int64
	estimate int64 // in use, as of the last sample

	load      Load
	overdrawn bool  // only small apps may add clients
	lingering bool  // there is a failover, or the budget has been overdrawn since the last one
	earlier   int64 // load.Retained at the sample before
	collected int64 // load.Retained at the last collection
	other     int64 // in use apart from load.Retained
	steady    int64 // other without its bursts: it rises slowly
}

func (b *budget) admit(k Kind, bytes int) bool {
	n := costs[k] + int64(bytes)
	if b.spent.Add(n) <= b.most[k].Load() {
		return true
	}
	b.spent.Add(-n)
	b.short[k].Store(true)
	return false
}

// setLoad must precede each sample.
func (b *budget) setLoad(load Load) { b.earlier, b.load = b.load.Retained, load }

func (b *budget) percent(n int64) int64 { return b.limit / 100 * n }

// sample takes in what is used, under a limit; 0 is none.
func (b *budget) sample(u usage, limit int64) {
	spent := b.spent.Load()
	if u.collections != b.last.collections {
		spent = b.spent.Add(-b.was) // was found by the collection, or is gone
	}
	if u.collections != b.last.collections || u.collections == 0 {
		b.collected = min(b.earlier, b.load.Retained) // it ran between the two samples
	}
	b.other = u.live - b.collected
	b.steady = min(b.other, b.steady+limit/500)
	live := b.other + b.load.Retained
	b.last, b.was, b.limit, b.estimate = u, spent, limit, live+max(spent, 0)
	largeMost := int64(math.MaxInt64)
	if limit > 0 && b.load.Shared {
		shut, _ := b.thresholds(Client, b.load.Departed)
		largeMost = shut - live
	}
	b.largeMost.Store(largeMost)
	b.overdrawn = float64(largeMost-max(spent, 0)) < ClientReserve*float64(limit)
	b.lingering = b.load.Failover || b.lingering && b.overdrawn
	for k := range numKinds {
		if limit == 0 || k == Socket {
			b.most[k].Store(math.MaxInt64)
			continue
		}
		shut, open := b.thresholds(k, b.lingering)
		if b.overdrawn && k != Message {
			shut, open = b.smallAppThresholds(k)
		}
		short := b.short[k].Swap(false)
		if b.shut[k] {
			b.shut[k] = b.estimate >= open
		} else {
			b.shut[k] = short || b.estimate >= shut
		}
		most := shut - live
		if b.shut[k] {
			most = math.MinInt64
		}
		b.most[k].Store(most)
	}
}

// thresholds returns the memory in use at which a kind is refused, and below which it is admitted again. raised selects those of a
// failover.
func (b *budget) thresholds(k Kind, raised bool) (shut, open int64) {
	own, total := b.percent(shutAt[k])+b.load.Retained, b.percent(totalAt)
	switch {
	case raised:
		own += b.percent(failoverExtra)
	case k == Client && !b.load.Failover:
		// A burst of requests will be gone before the reserve is needed.
		total = min(total, b.percent(fullAt)-b.load.Reserved+b.other-b.steady)
	}
	return min(own, total), min(own-b.percent(reopen), total-b.percent(totalReopen))
}

// smallAppThresholds replaces thresholds while large apps are refused. These can hold more than the usual threshold, because other memory
// has grown since they were admitted, or because that happened during a failover.
func (b *budget) smallAppThresholds(k Kind) (shut, open int64) {
	extra := int64(smallAppExtra)
	if b.lingering {
		extra = smallAppFailoverExtra
	}
	shut = min(b.percent(shutAt[k]+extra)+b.load.Retained, b.percent(totalAt))
	return shut, shut - b.percent(totalReopen)
}

// uncertain reports whether the estimated costs of new clients have used half of their room, so that a collection should replace them
// with the actual ones.
func (b *budget) uncertain() bool {
	return !b.shut[Client] && b.was > b.percent(1) && b.was > min(b.most[Client].Load(), b.largeMost.Load())/2
}

// inflightSize returns the size of the pool for requests in progress, which hold used bytes now. It shrinks as memory fills up.
func (b *budget) inflightSize(used int64) int64 {
	return min(max(b.limit/10*9-b.estimate+used, b.limit/16), b.limit/3)
}

// refuses says whether anything is refused for want of memory.
func (b *budget) refuses() bool { return b.shut[Client] || b.shut[Message] }

// memorySamples are read without stopping the world.
var memorySamples = []string{
	"/gc/heap/live:bytes",
	"/gc/cycles/total:gc-cycles",
	"/memory/classes/total:bytes",
	"/memory/classes/heap/released:bytes",
	"/memory/classes/heap/objects:bytes",
	"/memory/classes/heap/free:bytes",
	"/memory/classes/heap/unused:bytes",
	"/gc/heap/allocs:bytes",
}

// reader reads the runtime's metrics.
type reader []metrics.Sample

func newReader() reader {
	r := make(reader, len(memorySamples))
	for i, name := range memorySamples {
		r[i].Name = name
	}
	return r
}

func (r reader) read() usage {
	metrics.Read(r)
	at := func(i int) int64 { return int64(r[i].Value.Uint64()) }
	held := at(2) - at(3)
	return usage{
		live:        at(0) + held - at(4) - at(5) - at(6), // stacks and the runtime's own are no garbage
		held:        held,
		allocated:   at(7),
		collections: r[1].Value.Uint64(),
	}
}
