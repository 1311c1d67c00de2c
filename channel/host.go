package channel

import (
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/occupancy"
	"innkeeper/channel/replication"
	"innkeeper/channel/serial"
	"innkeeper/cluster/ring"
)

const (
	mailboxDefault = 512
	// Registers find room long after publishes do not: refusing one costs a whole Snapshot.
	registerRoom = 16
	// Effects kept for reuse.
	scratchMax = 4096
	// Registers that may follow a Snapshot while its gateway or partition is not served yet.
	bufferedMax = 1 << 16
	// Channels in one answer to a List.
	listMax = 1000
)

// Host runs the channels of the partitions this node owns.
//
// SetMembers, Acquire and Release are called in order by one goroutine; all else from any. Nothing blocks except Close.
type Host struct {
	cfg      HostConfig // static
	log      *slog.Logger
	sys      *actor.System[Input]
	layout   atomic.Pointer[layout] // replaced, under cutting
	scratch  sync.Pool              // *scratch
	counters counters
	opened   openedHere
	outage   atomic.Pointer[knownOutage]
	regions  atomic.Pointer[occupancy.GatewayRegions]
	openNow  sync.Map // app → *atomic.Int64: open channels in all partitions of this node

	roster atomic.Pointer[roster] // replaced, never written to, under mu

	mu       sync.Mutex // the lock below partition.mu
	profiles map[Settings]*Profile
	floor    Stamp       // greatest serial of any channel that was closed here
	deleted  []Forgotten // in the last hours; see replicationTerm.Adopt

	replication replication.Node
	readers     readers
	accounting  Accounting

	cutting sync.RWMutex // above partition.mu; held to write while the ring is cut anew
	early   map[earlyKey]*session
	asks    []earlyAsk
}

// NewHost makes a host that owns nothing yet.
func NewHost(cfg HostConfig) *Host {
	if cfg.Mailbox <= 0 {
		cfg.Mailbox = mailboxDefault
	}
	log := cfg.Logger
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	h := &Host{
		cfg:      cfg,
		log:      log,
		sys:      actor.NewSystem[Input](cfg.Workers, cfg.Turns),
		profiles: make(map[Settings]*Profile),
	}
	h.replication = replication.Node{
		Self: cfg.Self, Replicas: cfg.Replicas, Transport: cfg.Hosts, Records: cfg.Records, Now: h.elapsed, Size: history.DeliverySize, Logger: log,
	}
	h.replication.MinReplicas = cfg.MinReplicas
	h.accounting.host = h
	h.replication.Congested = cfg.Congested
	if cfg.Budget != nil {
		h.replication.Postponed = cfg.Budget.Postponed
	}
	h.readers.room = make(chan struct{}, readersMax)
	h.scratch.New = func() any { return &scratch{} }
	h.roster.Store(&roster{})
	h.outage.Store(&knownOutage{})
	h.layout.Store(newLayout(h, ring.Table{Slots: make([]ring.Slot, cfg.Partitions)}))
	return h
}

// SetMembers says which gateway boots are committed and live. What other boots held is dropped.
func (h *Host) SetMembers(live []frame.GatewayID) {
	h.mu.Lock()
	h.roster.Store(h.roster.Load().withMembers(live, h.elapsed()))
	h.mu.Unlock()
	parts := h.layout.Load().parts
	for i := range parts {
		parts[i].nudge()
	}
}

// Acquire begins a tenure of a partition: it is rebuilt from what the gateways say, then served.
func (h *Host) Acquire(part uint32, epoch uint64) { h.layout.Load().parts[part].acquire(epoch) }

// Release ends the tenure: another member owns the partition at this epoch. When it returns nothing more is sent or
// proposed for the partition, except by a batch that was under way, whose epoch fences it.
func (h *Host) Release(part uint32, epoch uint64) { h.layout.Load().parts[part].release(epoch) }

// FromGateway takes one frame of a gateway for a partition at an epoch; the host owns m from now on. Frames of one
// gateway come in order. Requests are always answered, if with a refusal. False: a registration could not be kept; the
// caller makes the gateway send everything again (a new session).
func (h *Host) FromGateway(from frame.GatewayID, part uint32, epoch uint64, m frame.ToOwner) bool {
	l, g := h.layout.Load(), h.gateway(from)
	switch m.(type) {
	case *frame.Snapshot, *frame.Register:
		return h.registration(l, g, part, epoch, m)
	}
	p := l.part(part)
	if p == nil {
		h.refuse(from, part, epoch, m, frame.NotOwner)
		return true
	}
	switch m := m.(type) {
	case *frame.Publish:
		if refusal := p.put(g, epoch, m.App, m.Name, Input{Kind: InPublish, Publish: m}); refusal != frame.Accepted {
			h.refuse(from, part, epoch, m, refusal)
		}
	case *frame.Query:
		if result := p.query(g, epoch, m); result != nil {
			h.answer(from, part, epoch, result)
		}
	case *frame.History:
		if result := p.history(g, epoch, m); result != nil {
			h.answer(from, part, epoch, result)
		}
	case *frame.PresenceChange:
		if refusal := p.put(g, epoch, m.App, m.Name, Input{Kind: InPresence, Presence: m}); refusal != frame.Accepted {
			h.refuse(from, part, epoch, m, refusal)
		}
	case *frame.PresenceQuery:
		if refusal, passed := p.ask(g, epoch, m.App, m.Name, Input{Kind: InMembers, Members: m}); !passed {
			h.answer(from, part, epoch, &frame.PresencePage{Req: m.Req, Refusal: refusal})
		}
	case *frame.Lookup:
		if result := p.lookup(g, epoch, m); result != nil {
			h.answer(from, part, epoch, result)
		}
	case *frame.List:
		if result := p.list(from, epoch, m); result != nil {
			h.answer(from, part, epoch, result)
		}
	}
	return true
}

// Close drops everything and waits for the channels that are busy.
func (h *Host) Close() {
	h.cutting.Lock()
	defer h.cutting.Unlock()
	l := h.layout.Load()
	for i := range l.parts {
		l.parts[i].close()
	}
	h.sys.Close()
	h.readers.close()
}

// gateway is the short name of a boot.
func (h *Host) gateway(id frame.GatewayID) Gateway {
	if g, ok := h.roster.Load().byID[id]; ok {
		return g
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	next := h.roster.Load().clone()
	g := next.intern(id)
	h.roster.Store(next)
	return g
}

// send carries one frame of a channel to a gateway.
func (h *Host) send(to Gateway, part uint32, epoch uint64, m frame.ToGateway) {
	h.answer(h.roster.Load().id(to), part, epoch, m)
}

func (h *Host) answer(to frame.GatewayID, part uint32, epoch uint64, m frame.ToGateway) {
	if !h.cfg.Gateways.ToGateway(to, part, epoch, m) {
		h.counters.unsent.Add(1)
	}
}

// refuse answers a request that is not done. Registrations have no answer.
func (h *Host) refuse(to frame.GatewayID, part uint32, epoch uint64, m frame.ToOwner, why frame.Refusal) {
	answer := Refusal(m, why)
	if answer == nil {
		return
	}
	if why == frame.Busy {
		h.counters.full.Add(1)
	} else {
		h.counters.refused.Add(1)
	}
	h.answer(to, part, epoch, answer)
}

// elapsed is the clock that delays are measured on.
func (h *Host) elapsed() time.Duration { return h.sys.At(time.Now()) }

func (h *Host) moment() Moment {
	t := time.Now()
	leased := h.cfg.Lease.Held() // first: after an outage it comes back last
	return Moment{Since: h.sys.At(t), UnixMs: h.cfg.Clock.Now().UnixMilli(), Leased: leased, Outage: h.lastOutage(), Regions: h.regions.Load()}
}

// knownOutage is the last one, and when its grace ends.
type knownOutage struct {
	occupancy.Outage
	until time.Time
}

// sameOutage is by how much the grace may be prolonged for the same outage: a node learns of it when its lease is back, and again from the
// log when the leader has heard all members, up to 5 s later. Another outage cannot end within 7 s: a lease lasts for 4 s at first, and must
// then have been over for 3 s.
const sameOutage = 6 * time.Second

// lasts is the outage after which clients have until a time to return, which is this one or the next. at is the same as Moment.Since.
func (o *knownOutage) lasts(until time.Time, at time.Duration) *knownOutage {
	next := &knownOutage{occupancy.Outage{o.Number, at}, until}
	if until.Sub(o.until) > sameOutage {
		next.Number++
	}
	return next
}

// lastOutage takes note of a new one.
func (h *Host) lastOutage() occupancy.Outage {
	last := h.outage.Load()
	if h.cfg.RestartGraceUntil == nil {
		return last.Outage
	}
	if until := h.cfg.RestartGraceUntil(); until.After(last.until) {
		h.outage.CompareAndSwap(last, last.lasts(until, h.sys.At(until)))
		last = h.outage.Load()
	}
	return last.Outage
}

// now is the stamp of this moment, above all that channels here were closed with.
func (h *Host) now() Stamp {
	h.mu.Lock()
	defer h.mu.Unlock()
	return serial.Max(h.floor, serial.At(h.cfg.Clock.Now().UnixMilli(), 0))
}

// newState makes a channel's state. Names are copied, so that the frame they came in can go.
func (h *Host) newState(app, name string, since Stamp) State {
	settings := h.cfg.Settings(app, name)
	unixMs := h.cfg.Clock.Now().UnixMilli()
	h.mu.Lock()
	defer h.mu.Unlock()
	profile := h.profile(settings)
	s := NewState(app, strings.Clone(name), profile, h.floor)
	s.Remember(since, unixMs)
	return s
}

func (h *Host) raiseFloor(p Stamp) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.floor.Less(p) {
		h.floor = p
	}
}

// profile is the one of these settings; h.mu is held.
func (h *Host) profile(settings Settings) *Profile {
	profile := h.profiles[settings]
	if profile == nil {
		profile = &Profile{Settings: settings, Series: h.cfg.Series}
		h.profiles[settings] = profile
	}
	return profile
}

// Reconfigure asks for the settings of all channels again and lets them go on with what has changed. It may be called by
// any goroutine.
func (h *Host) Reconfigure() {
	l := h.layout.Load()
	for i := range l.parts {
		l.parts[i].reconfigure()
	}
}

func (p *partition) reconfigure() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.channels.all(func(a *activation) bool {
		a.mu.Lock()
		app, name, was := a.state.App(), a.state.Name(), a.state.Profile()
		a.mu.Unlock()
		settings := p.host.cfg.Settings(app, name)
		if settings == was.Settings {
			return true
		}
		p.host.mu.Lock()
		profile := p.host.profile(settings)
		p.host.mu.Unlock()
		a.Offer(Input{Kind: InSettings, Profile: profile}, actor.NoLimit)
		return true
	})
}
