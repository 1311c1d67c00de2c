package channel

import (
	"innkeeper/actor"
	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Tap is told on the owner of a channel that there is news; it reads the news itself, as a History or a Query, and says
// with Host.Told how far it has got. So nothing is queued here: what waits is the channel's history, which the follower has
// as well, with the position that was told. Its methods never block and are called from many goroutines.
type Tap interface {
	// News says that a channel has publishes behind the serial told ("": nobody knows what was told), or other counts. It
	// is said of every tapped channel in memory that is not told when a tenure begins.
	//
	// The host's locks are held here and in Over: neither must call back.
	News(n News)
	// Over says that a tenure ended: its channels are another owner's business.
	Over(part uint32, epoch uint64)
}

// News is what a Tap is told.
type News struct {
	Part      uint32
	Epoch     uint64
	App, Name string
	Told      string // position; "": unknown
	What      Taps
	// Prev is the position that the oldest publish in memory follows. With Told unknown, what is untold begins there, or before that on
	// disk: see Began.
	Prev string
	// Began is the position at which this tenure began, of a channel that is kept on disk and whose Told is unknown. Publishes up to there
	// may be untold although they have left the memory. All later ones were said in News.
	Began string
	// Owed says that the tenure begins with this: the owner before may still have been telling it.
	Owed bool
}

// tapped is what an activation knows about the tap of its channel. Guarded by activation.mu.
type tapped struct {
	what      Taps         // of which there is news
	told      Stamp        // by this tenure or those before it; zero: nobody knows
	shown     Stamp        // news up to here were said
	sum       frame.Counts // likewise
	begun     bool
	inherited bool // there was an owner before, and nothing has been looked at since
}

// unknownCounts are counts that no channel has.
var unknownCounts = frame.Counts{-1}

// setReported notes the counts that the occupancy rules have accepted, if the channel has any.
func (a *activation) setReported(counts frame.Counts) {
	if a.tap != nil && a.tap.what&TapOccupancy != 0 {
		a.state.SetReportedCounts(&counts)
	}
}

// retap takes in what is wanted of a channel that is served already, and says whether that has changed. Whoever begins to want
// something begins with what comes: with the publishes behind the position that is returned, zero when there is none to keep,
// and with the next change of the counts. a.mu is held.
func (a *activation) retap(now Moment) (from Stamp, changed bool) {
	s, wanted, had := &a.state, Taps(0), Taps(0)
	if a.tenure.partition.host.cfg.Tap != nil {
		wanted = s.profile.Taps
	}
	if a.tap != nil {
		had = a.tap.what
	}
	switch {
	case wanted == had || s.Restoring():
		return Stamp{}, false
	case wanted == 0:
		a.tap = nil
		s.SetReportedCounts(nil)
		return Stamp{}, true
	case a.tap == nil:
		a.tap = &tapped{begun: true}
	}
	a.tap.what = wanted
	if wanted&TapOccupancy == 0 {
		s.SetReportedCounts(nil)
	}
	begins := wanted &^ had
	if begins&TapHistory != 0 {
		from = s.History().Point(now.UnixMs)
		a.tap.told, a.tap.shown = from, from
	}
	if begins&TapOccupancy != 0 {
		a.tap.sum = s.Counts()
		a.setReported(a.tap.sum)
	}
	return from, true
}

// news looks whether there are any since the last time.
func (a *activation) news() (n News) {
	t, s := a.tap, &a.state
	if t == nil || s.Restoring() || a.retired {
		return n
	}
	inherited := t.inherited
	t.inherited = false
	if log := s.History().Bounds(); t.what&TapHistory != 0 && log.HasVisible && t.shown.Less(log.HighWatermark) {
		if t.shown = log.HighWatermark; t.told.Less(log.HighWatermark) {
			n.What |= TapHistory
			n.Owed = inherited
		}
	}
	if t.what&TapOccupancy != 0 && (s.Status().OpenLogged || !s.profile.Lifecycle) { // what the next owner would not tell again waits
		if t.sum != s.Counts() || !t.begun && s.Status().Open {
			t.sum = s.Counts()
			n.What |= TapOccupancy
			n.Owed = n.Owed || inherited
		}
		t.begun = true
	}
	n.Part, n.Epoch, n.App, n.Name = a.tenure.partition.id, a.tenure.epoch, s.App(), s.name
	return n
}

// say tells the tap. What was told meanwhile counts, and nothing comes between it and the news: a tap that has told
// everything forgets the channel, and would tell again all that is behind an older position.
func (a *activation) say(n News) {
	p := a.tenure.partition
	began := ""
	if n.What&TapHistory != 0 && p.host.keepsOnDisk(&a.state.Profile().Settings) { // only this goroutine writes the profile
		p.mu.Lock()
		began = serial.At(p.since.UnixMilli(), 0).Position()
		p.mu.Unlock()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if told := a.tap.told; !told.IsZero() {
		n.Told = told.Position()
	} else {
		for first := range a.state.History().Entries(Stamp{}) {
			n.Prev, n.Began = first.Delivery.Prev, began
			break
		}
	}
	p.host.cfg.Tap.News(n)
}

// Told says that everything of a channel up to a serial has been told, for whoever owns the channel next. It never blocks;
// under another epoch it does nothing.
func (h *Host) Told(part uint32, epoch uint64, app, name, text string) {
	h.tapOf(part, epoch, app, name, func(p *partition, a *activation) (then func()) {
		a.tap.told = serial.Max(a.tap.told, serial.Parse(text))
		return func() { p.tenure.routes.Load().sendCursor(app, name, text) }
	})
}

// Counted says which counts of a channel were the last to be told to everybody who wants to know. The log goes on knowing a
// channel that is closed until they are those that it has. It never blocks; under another epoch it does nothing.
func (h *Host) Counted(part uint32, epoch uint64, app, name string, counts frame.Counts) {
	h.tapOf(part, epoch, app, name, func(_ *partition, a *activation) (then func()) {
		a.setReported(counts)
		if status := a.state.Status(); !status.OpenLogged || status.Open {
			return nil
		}
		return func() { a.Offer(Input{Kind: InTick}, actor.NoLimit) }
	})
}

// tapOf runs f on the tap of a channel that is served here under this epoch, with its lock held, and what f returns with the
// partition's alone.
func (h *Host) tapOf(part uint32, epoch uint64, app, name string, f func(*partition, *activation) (then func())) {
	p := h.layout.Load().part(part)
	if p == nil {
		return
	}
	pos, ok := p.place(app, name)
	if !ok {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.owns(epoch) {
		return
	}
	a := p.channels.find(pos)
	if a == nil {
		return
	}
	var then func()
	a.mu.Lock()
	if a.tap != nil {
		then = f(p, a)
	}
	a.mu.Unlock()
	if then != nil {
		then()
	}
}
