package host

import (
	"innkeeper/actor"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Observer connects the owner of a channel to the rules that deliver its messages or counts. The host only signals that there is news. The Observer
// reads it with a History or a Query, and reports its progress with Host.Told. Nothing is queued: the history is the backlog, and it is
// replicated with the cursor. The methods must not block, and are called from many goroutines.
type Observer interface {
	// News reports that a channel has undelivered publishes or changed counts. At the start of a term, it is called for every watched channel
	// that is not up to date.
	//
	// The host's locks are held here and in Over, so neither may call back.
	News(n News)
	// Over reports the end of a term.
	Over(part uint32, epoch uint64)
}

// News describes a change in a channel.
type News struct {
	Part      uint32
	Epoch     uint64
	App, Name string
	Told      string // the rules' cursor; "" if it is unknown
	What      channel.RuleSources
	// Prev is the position before the oldest publish in memory. If Told is unknown, the undelivered publishes begin there, or earlier on disk;
	// see Began.
	Prev string
	// Began is the position at which this term began, for a persisted channel with an unknown Told. Publishes up to it may be undelivered
	// although they have left memory. All later ones were reported as News.
	Began string
	// Owed is set at the start of a term, when the previous owner may still have been delivering the same news.
	Owed bool
}

// ruleProgress is the progress of the rules that watch a channel. It is guarded by activation.mu.
type ruleProgress struct {
	what      channel.RuleSources // what the rules watch
	told      channel.Stamp       // the rules' cursor; zero if it is unknown
	shown     channel.Stamp       // the latest publish that was reported as News
	sum       frame.Counts        // the latest counts that were reported as News
	begun     bool
	inherited bool // the channel comes from a takeover, and news has not run yet
}

// unknownCounts differs from the counts of every channel.
var unknownCounts = frame.Counts{-1}

// setReported notes the counts that the occupancy rules have accepted, if the channel has any.
func (a *activation) setReported(counts frame.Counts) {
	if a.progress != nil && a.progress.what&channel.SourceOccupancy != 0 {
		a.state.SetReportedCounts(&counts)
	}
}

// applyRuleSources applies a change of the rules that watch a served channel, and reports whether there was one. A new rule begins with the next change
// of the counts, or with the publishes after from, which is otherwise zero. a.mu is held.
func (a *activation) applyRuleSources(now channel.Moment) (from channel.Stamp, changed bool) {
	s, wanted, had := &a.state, channel.RuleSources(0), channel.RuleSources(0)
	if a.term.partition.host.cfg.Observer != nil {
		wanted = s.Profile().RuleSources
	}
	if a.progress != nil {
		had = a.progress.what
	}
	switch {
	case wanted == had || s.Restoring():
		return channel.Stamp{}, false
	case wanted == 0:
		a.progress = nil
		s.SetReportedCounts(nil)
		return channel.Stamp{}, true
	case a.progress == nil:
		a.progress = &ruleProgress{begun: true}
	}
	a.progress.what = wanted
	if wanted&channel.SourceOccupancy == 0 {
		s.SetReportedCounts(nil)
	}
	begins := wanted &^ had
	if begins&channel.SourceHistory != 0 {
		from = s.History().Point(now.UnixMs)
		a.progress.told, a.progress.shown = from, from
	}
	if begins&channel.SourceOccupancy != 0 {
		a.progress.sum = s.Counts()
		a.setReported(a.progress.sum)
	}
	return from, true
}

// news returns what has changed since the last call.
func (a *activation) news() (n News) {
	t, s := a.progress, &a.state
	if t == nil || s.Restoring() || a.retired {
		return n
	}
	inherited := t.inherited
	t.inherited = false
	if log := s.History().Bounds(); t.what&channel.SourceHistory != 0 && log.HasVisible && t.shown.Less(log.HighWatermark) {
		if t.shown = log.HighWatermark; t.told.Less(log.HighWatermark) {
			n.What |= channel.SourceHistory
			n.Owed = inherited
		}
	}
	if t.what&channel.SourceOccupancy != 0 && (s.Status().OpenLogged || !s.Profile().Lifecycle) { // wait until the next owner would find the channel in the log
		if t.sum != s.Counts() || !t.begun && s.Status().Open {
			t.sum = s.Counts()
			n.What |= channel.SourceOccupancy
			n.Owed = n.Owed || inherited
		}
		t.begun = true
	}
	n.Part, n.Epoch, n.App, n.Name = a.term.partition.id, a.term.epoch, s.App(), s.Name()
	return n
}

// say passes news to the Observer. It reads the cursor under the same lock, because an Observer forgets a channel that is up to date, and would deliver
// everything after an older cursor again.
func (a *activation) say(n News) {
	p := a.term.partition
	began := ""
	if n.What&channel.SourceHistory != 0 && p.host.keepsOnDisk(&a.state.Profile().Settings) { // only this goroutine writes the profile
		p.mu.Lock()
		began = serial.At(p.since.UnixMilli(), 0).Position()
		p.mu.Unlock()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if told := a.progress.told; !told.IsZero() {
		n.Told = told.Position()
	} else {
		for first := range a.state.History().Entries(channel.Stamp{}) {
			n.Prev, n.Began = first.Delivery.Prev, began
			break
		}
	}
	p.host.cfg.Observer.News(n)
}

// Told advances and replicates the rules' cursor of a channel. It never blocks, and does nothing under another epoch.
func (h *Host) Told(part uint32, epoch uint64, app, name, text string) {
	h.withProgress(part, epoch, app, name, func(p *partition, a *activation) (then func()) {
		a.progress.told = serial.Max(a.progress.told, serial.Parse(text))
		return func() { p.term.routes.Load().sendCursor(app, name, text) }
	})
}

// Counted reports the latest counts that all rules have accepted. A closed channel stays in the log until they are its final counts. It never
// blocks, and does nothing under another epoch.
func (h *Host) Counted(part uint32, epoch uint64, app, name string, counts frame.Counts) {
	h.withProgress(part, epoch, app, name, func(_ *partition, a *activation) (then func()) {
		a.setReported(counts)
		if status := a.state.Status(); !status.OpenLogged || status.Open {
			return nil
		}
		return func() { a.Offer(channel.Input{Kind: channel.InTick}, actor.NoLimit) }
	})
}

// withProgress calls f with the lock of a watched channel that is served under an epoch, and then f's result with only the partition's lock.
func (h *Host) withProgress(part uint32, epoch uint64, app, name string, f func(*partition, *activation) (then func())) {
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
	if a.progress != nil {
		then = f(p, a)
	}
	a.mu.Unlock()
	if then != nil {
		then()
	}
}
