package host

import (
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

// readCold starts to read what a persisted channel needs before its first input, and repeats that until it succeeds. a.mu is held.
func (a *activation) readCold(now channel.Moment) {
	d, p := a.disk, a.term.partition
	archive, settings, needsStream := p.host.cfg.Archive, a.state.Profile().HistoryConfig(), a.state.StreamNeedsDisk(now)
	completeSince := func() channel.Stamp { return archive.CompleteSince(p.of.began, p.id) }
	var recent []*frame.Delivery
	readBoth := func() (_ *history.StoredStream, err error) {
		before := completeSince()
		recent, err = history.ReadRecent(archive, a.position(), now.UnixMs-settings.IDRetention.Milliseconds())
		if settings.Persist.UntilSent && needsOperator(err) {
			recent, err = nil, nil // clients do not depend on the disk of such a channel
		}
		if err != nil || !needsStream {
			return nil, err
		}
		return history.ReadStream(archive, a.position(), before, completeSince, &settings, now.UnixMs)
	}
	var read func()
	read = func() {
		stream, err := inTurn(&p.host.readers, readBoth)
		a.found(err, func() { d.cold, d.loaded, d.recent, d.stream = false, true, recent, stream }, read)
	}
	p.host.readers.run(read)
}
