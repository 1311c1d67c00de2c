package meter

// deadKept is how long what a dead boot counted is still to be had, in ms: long enough for whoever leads next to count it,
// and less than Meters remember that they did.
const deadKept = 30_000

// Board is what the nodes said last. Each node keeps one, so that whoever leads next knows what the last leader knew.
//
// Partitions count under the newest layout of the ring that is known. Until all of its partitions were heard of, those of
// the layout before stand for them, as they were last: so none counts twice, and none is missing.
type Board struct {
	layout  uint64 // epoch that the layout began with
	size    int    // its partitions; 0: not known yet
	parts   map[uint32]Partition
	former  map[uint32]Partition // of the layout before; nil when it is not needed, or not known
	ceiling ceiling
	boots   map[string]*boot
	members []string // the live boots, including those that have not reported
	liveMs  int64    // of the last call of Live

	watchingMs int64             // see Watching
	firstCrash map[string]string // by core node: the first boot that has reported to this board and then failed

	appsLast int // the length of the last result of Apps
}

type boot struct {
	n       uint64
	apps    []App
	omitted Flow   // the messages of the other apps
	region  string // "" if its node has none
	goneMs  int64  // when it was found to be no member; 0: live

	startedMs int64  // see Report.StartedMs
	tick      uint64 // see Report.Tick
	trafficMs int64  // see Report.TrafficMs
	savedMs   int64  // see Report.SavedMs
	relayed   bool   // the report has no connections, and no further one is expected

	seen   uint64 // report at the last call of Live
	lateMs int64  // since when calls have found no newer one; 0: the last did

	heardMs  int64    // of the last call of Live that found a newer report from the member itself
	finished bool     // see Board.Finish
	joined   bool     // see Board.Joined
	failures []Period // see Report.Failures
	coreNode string   // see Board.Watching
}

// lateMax is for how long a member that says nothing is waited for, in ms: longer than its death takes to be committed.
const lateMax = 8000

func (k *boot) isLate(nowMs int64) bool { return k.lateMs != 0 && nowMs-k.lateMs < lateMax }

// NewBoard makes an empty one.
func NewBoard() *Board {
	return &Board{parts: map[uint32]Partition{}, ceiling: newCeiling(), boots: map[string]*boot{}, firstCrash: map[string]string{}}
}

// Take notes a report. One that is older than what is known changes nothing. The board owns r from now on.
// It returns a list of apps that it no longer refers to, whose memory the caller may reuse.
func (b *Board) Take(id string, r *Report) (spare []App) {
	known := b.boots[id]
	if known == nil {
		known = &boot{}
		b.boots[id] = known
	}
	if r.N <= known.n {
		return r.Apps
	}
	spare = known.apps
	known.n, known.apps, known.omitted = r.N, r.Apps, Flow{In: r.OmittedIn, Out: r.OmittedOut}
	known.startedMs, known.tick, known.trafficMs, known.savedMs, known.relayed = r.StartedMs, r.Tick, r.TrafficMs, r.SavedMs, r.Of != ""
	known.failures = r.Failures
	if r.Layout < b.layout {
		return spare
	}
	b.recut(r.Layout)
	for _, p := range r.Partitions {
		if p.Epoch >= b.parts[p.Part].Epoch {
			b.parts[p.Part] = p
			b.ceiling.reported(p.Part)
		}
	}
	b.settle()
	return spare
}

// Layout says how the ring is cut, as far as the node knows: by the epoch that the layout began with, and its partitions.
func (b *Board) Layout(began uint64, partitions int) {
	if began < b.layout {
		return // others have told of a later one
	}
	b.recut(began)
	b.size = partitions
	b.settle()
}

// recut begins a new layout, if it is one.
func (b *Board) recut(began uint64) {
	if began == b.layout {
		return
	}
	if b.former == nil && b.whole() {
		b.former = b.parts
	}
	b.layout, b.size, b.parts = began, 0, map[uint32]Partition{}
	b.ceiling.forgetPartitions()
}

// settle drops the layout before when nothing stands for it any more.
func (b *Board) settle() {
	if b.whole() {
		b.former = nil
	}
}

// whole says that each partition of the layout was heard of.
func (b *Board) whole() bool { return b.size > 0 && len(b.parts) >= b.size }

// Heard is how many of the layout's partitions were heard of, each by an owner that serves it, and how many there are; 0
// when that is not known.
func (b *Board) Heard() (began uint64, heard, partitions int) { return b.layout, len(b.parts), b.size }

// Serves says whether a partition was heard of under an epoch, or a later one.
func (b *Board) Serves(part uint32, epoch uint64) bool {
	p, ok := b.parts[part]
	return ok && p.Epoch >= epoch
}

// Live says which boots are members. The connections of others do not count. Every node calls it once a second, so that a new leader knows
// which members say nothing.
func (b *Board) Live(ids []string, nowMs int64) {
	b.members, b.liveMs = ids, nowMs
	live := make(map[string]bool, len(ids))
	for _, id := range ids {
		live[id] = true
	}
	for id, k := range b.boots {
		k.goneMs, k.lateMs, k.heardMs = min(k.goneMs, nowMs), min(k.lateMs, nowMs), min(k.heardMs, nowMs) // the clock may have gone back
		if k.n != k.seen && !k.relayed && live[id] {
			k.heardMs = nowMs
		}
		if k.n != k.seen {
			k.seen, k.lateMs = k.n, 0
		} else if k.lateMs == 0 {
			k.lateMs = nowMs
		}
		switch {
		case live[id]:
			k.goneMs = 0
		case k.goneMs == 0:
			k.goneMs = nowMs
		case nowMs-k.goneMs > deadKept:
			delete(b.boots, id)
		}
	}
	b.ceiling.update(b, nowMs)
}

// Late says whether a member has said nothing between the last two calls of Live. If it is dead its connections may be at
// others already, so that counting all would count them twice. Nobody is waited for longer than lateMax.
func (b *Board) Late(nowMs int64) bool {
	for _, k := range b.boots {
		if k.goneMs == 0 && !k.relayed && k.isLate(nowMs) {
			return true
		}
	}
	return false
}

// Complete says whether each partition was heard of, or those of the layout before. Otherwise, as after the start of a
// node, what the board has is too little.
func (b *Board) Complete() bool { return b.whole() || b.former != nil }

// Now is what is open at this moment.
type Now struct{ Channels, Connections int64 }

// Flow is what one boot holds, and the messages that it took and delivered since it started.
type Flow struct {
	Connections int64
	In, Out     uint64
}

// Flows are those of each boot that is a member.
func (b *Board) Flows() map[string]Flow {
	boots := map[string]Flow{}
	for id, k := range b.boots {
		if k.goneMs != 0 {
			continue
		}
		t := k.omitted
		for i := range k.apps {
			c := &k.apps[i].Counters
			t.Connections += k.apps[i].Connections
			t.In += c[InboundRealtime] + c[InboundREST]
			t.Out += c[OutboundRealtime]
		}
		boots[id] = t
	}
	return boots
}

// counted returns the partitions whose channels count.
func (b *Board) counted() map[uint32]Partition {
	if b.former != nil {
		return b.former
	}
	return b.parts
}

// Reported yields the apps that have counters in a report. It may repeat an app.
func (b *Board) Reported(yield func(app string) bool) {
	for _, k := range b.boots {
		for i := range k.apps {
			if !yield(k.apps[i].ID) {
				return
			}
		}
	}
}

// Apps is what each reported app has open.
func (b *Board) Apps() map[string]Now {
	apps := make(map[string]Now, b.appsLast)
	for _, p := range b.counted() {
		for app, n := range p.Open {
			v := apps[app]
			v.Channels += n
			apps[app] = v
		}
	}
	for _, k := range b.boots {
		for i := range k.apps {
			a := &k.apps[i]
			v := apps[a.ID]
			if k.goneMs == 0 {
				v.Connections += a.Connections
			}
			apps[a.ID] = v // an app that only counted has its place, too
		}
	}
	b.appsLast = len(apps)
	return apps
}

// Channels returns the open channels of one app.
func (b *Board) Channels(app string) (n int64) {
	for _, p := range b.counted() {
		n += p.Open[app]
	}
	return n
}
