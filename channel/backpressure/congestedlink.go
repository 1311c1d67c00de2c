package backpressure

import (
	"strings"
	"time"

	"innkeeper/channel/frame"
)

const (
	// period is how often the measured loads are halved and notices are sent.
	period = 250 * time.Millisecond

	// Loads are measured from trackDelay on. Skipping starts at startDelay, and then keeps the link at holdDelay. Both are well above the
	// delay at which publishers slow down, so a link between core nodes normally loses nothing.
	trackDelay = 25 * time.Millisecond
	startDelay = 250 * time.Millisecond
	holdDelay  = 100 * time.Millisecond
	// holdPeriods is how long holdDelay applies after the last skip.
	holdPeriods = 4

	// smallRead is the size below which an answer is always sent.
	smallRead = 16 << 10
	// readShare is an app's minimum share of a loaded link: its answers are sent while their load is below this.
	readShare = 128 << 10
	// readLoadMax bounds the load of earlier answers, so that an app that has read much on an idle link soon gets its share again.
	readLoadMax = 4 * readShare
	// forgetBelow is the load at which an app or a channel is no longer tracked.
	forgetBelow = 1 << 10
)

// congestedLink decides what to shed on one link. A load is a number of bytes that is halved every period.
type congestedLink struct {
	apps    map[string]*appLoad
	senders int // apps with deliveries
	holding int // periods
}

type appLoad struct {
	offered  int // deliveries, including skipped ones
	read     int // answers that were sent
	channels map[string]*channelLoad
}

type channelLoad struct {
	offered int
	skipped notice // the latest skip that the gateway has not been told of
}

type notice struct {
	frame.Skipped
	part  uint32
	epoch uint64
}

func (l *congestedLink) app(name string) *appLoad {
	a := l.apps[name]
	if a == nil {
		a = &appLoad{channels: map[string]*channelLoad{}}
		l.apps[strings.Clone(name)] = a
	}
	return a
}

// skips reports whether to skip a delivery. The link is divided equally among the apps with deliveries, and an app's share among its channels. Only a
// channel that exceeds its share, of an app that does too, is skipped.
func (l *congestedLink) skips(b Backlog, part uint32, epoch uint64, d *frame.Delivery) bool {
	a := l.app(d.App)
	c := a.channels[d.Name]
	if c == nil {
		if len(a.channels) == 0 {
			l.senders++
		}
		c = &channelLoad{}
		a.channels[d.Name] = c
	}
	size := d.Bytes()
	a.offered += size
	c.offered += size
	late := b.Delay >= startDelay || l.holding > 0 && b.Delay >= holdDelay
	share := int(b.Rate*period.Seconds()) / l.senders
	if !b.Full && (!late || a.offered <= share || c.offered <= share/len(a.channels)) {
		return false
	}
	l.holding = holdPeriods
	c.skipped = notice{frame.Skipped{App: d.App, Name: d.Name, Serial: d.Serial}, part, epoch}
	return true
}

// defers reports whether to refuse a large read.
func (l *congestedLink) defers(b Backlog, r frame.Read) bool {
	a := l.app(r.App)
	if b.Full || b.Loaded && a.read >= readShare {
		return true
	}
	a.read = min(a.read, readLoadMax) + r.Bytes
	return false
}

// endPeriod halves the loads and returns the notices that are due.
func (l *congestedLink) endPeriod() (due []notice) {
	l.holding, l.senders = max(0, l.holding-1), 0
	for app, a := range l.apps {
		for name, c := range a.channels {
			if c.skipped.Serial != "" {
				due, c.skipped = append(due, c.skipped), notice{}
			}
			if c.offered /= 2; c.offered < forgetBelow {
				delete(a.channels, name)
			}
		}
		if a.offered, a.read = a.offered/2, a.read/2; a.offered+a.read < forgetBelow {
			delete(l.apps, app)
		} else if len(a.channels) > 0 {
			l.senders++
		}
	}
	return due
}
