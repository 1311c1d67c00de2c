package host

import (
	"iter"
	"slices"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/replication"
	"innkeeper/channel/serial"
)

// replicaHistory implements replication.History. It connects a replica to the host's clock, settings and message store.
type replicaHistory struct {
	*replica
	host *Host
}

func (h *replicaHistory) Bounds() (since, floor replication.Offset) {
	return h.since.Position(), h.floor.Position()
}

func (h *replicaHistory) Raise(since, floor replication.Offset) {
	if h.since.Less(serial.Parse(since)) {
		h.sinceAt = time.Now()
	}
	h.since, h.floor = serial.Max(h.since, serial.Parse(since)), serial.Max(h.floor, serial.Parse(floor))
}

func (h *replicaHistory) Append(m *frame.CopyPart) { h.append(m, h.host.cfg.Settings(m.App, m.Name)) }

func (h *replicaHistory) append(m *frame.CopyPart, settings channel.Settings) *replicaChannel {
	unixMs := h.host.cfg.Clock.Now().UnixMilli()
	h.host.checkTime(unixMs) // this node may have to deliver the publishes
	return h.add(m, settings, h.host.elapsed(), unixMs)
}

func (h *replicaHistory) Store(m *frame.CopyPart, done func()) bool {
	settings := h.host.cfg.Settings(m.App, m.Name)
	c := h.append(m, settings)
	if !h.host.keepsOnDisk(&settings) {
		c.stored = false
		return false
	}
	var list []channel.Stored
	if !c.stored && !m.Old { // the channel has just become persisted, so its earlier publishes are written too
		list = c.retained(&settings)
	} else {
		for _, d := range m.Deliveries {
			if d.Serial != "" && !history.IsRetained(d) {
				list = appendStored(list, d, &settings)
			}
		}
	}
	return h.write(replicaKey{m.App, m.Name}, c, &settings, list, done)
}

// retained returns the stored form of the publishes in memory.
func (c *replicaChannel) retained(settings *channel.Settings) (list []channel.Stored) {
	for e := range c.History().Entries(channel.Stamp{}) {
		list = appendStored(list, e.Delivery, settings)
	}
	return list
}

// write stores publishes of a persisted channel, and reports whether done will be called.
func (h *replicaHistory) write(key replicaKey, c *replicaChannel, settings *channel.Settings, list []channel.Stored, done func()) bool {
	c.stored, h.stores = true, true
	if len(list) == 0 {
		return false
	}
	if h.joining { // older undelivered messages may be on the owner's disk, and a cursor is never lowered
		for i := range list {
			list[i].Prev = channel.Stamp{}
		}
	}
	if isWatched(settings) {
		list = withSent(list, c.told)
	}
	h.host.cfg.Archive.Write(positionOf(key.app, key.name), settings.Persist, list, done)
	return true
}

// StoreReplicas writes the publishes that replicas have received before this node knew that their channels are persisted. Call it when the
// node has caught up with the partition log. A node becomes a replica earlier, and its disk then counts as complete.
func (h *Host) StoreReplicas() {
	h.eachPartition(func(p *partition) {
		content, _ := p.replication.Replica()
		r, found := content.(*replicaHistory)
		if !found {
			return
		}
		for key, c := range r.channels {
			if c.stored {
				continue
			}
			if settings := h.cfg.Settings(key.app, key.name); h.keepsOnDisk(&settings) {
				r.write(key, c, &settings, c.retained(&settings), nil)
			}
		}
	})
}

func (h *replicaHistory) Sync(done func()) {
	if h.stores {
		h.host.cfg.Archive.Flush(done)
	} else {
		done()
	}
}

func (h *replicaHistory) Truncate(m *frame.CopyCut) {
	c, after := h.channels[replicaKey{m.App, m.Name}], serial.Parse(m.Serial)
	if c == nil {
		return // it has expired
	}
	if c.stored {
		h.truncateOnDisk(m.App, m.Name, c, after)
	}
	c.Truncate(after, m.Members)
}

// truncateOnDisk removes the publishes that the owner's memory would have if they had been acknowledged. That excludes old ones, which may have
// expired there. It also excludes those from before the history began: the previous owner read them from disk after a restart, and may not have
// finished replicating them.
func (h *replicaHistory) truncateOnDisk(app, name string, c *replicaChannel, after channel.Stamp) {
	now, recent := h.host.moment(), c.History().Retention()/2
	var list []channel.Stored
	for _, e := range slices.Backward(slices.Collect(c.History().Entries(serial.Max(after, h.since)))) {
		if now.Since-e.At > recent || now.UnixMs-e.Stamp.UnixMs() > recent.Milliseconds() {
			break
		}
		removal := history.Encode(e.Delivery)
		removal.Data = nil
		list = append(list, removal)
	}
	if len(list) > 0 {
		h.host.cfg.Archive.Write(positionOf(app, name), h.host.cfg.Settings(app, name).Persist, list, nil)
	}
}

func (h *replicaHistory) SetCursor(app, name string, cursor replication.Offset) {
	if rule, at, ok := parseRuleOffset(cursor); ok {
		h.host.saveRulePosition(app, name, rule, at)
		return
	}
	if c := h.channels[replicaKey{app, name}]; c != nil {
		c.told = serial.Max(c.told, serial.Parse(cursor))
	}
	h.host.saveCursor(app, name, serial.Parse(cursor))
}

func (h *replicaHistory) Channel(key replication.Key) replication.Channel {
	if c := h.channels[replicaKey{key.App, key.Name}]; c != nil {
		return c
	}
	return nil
}

func (h *replicaHistory) Channels() iter.Seq2[replication.Key, replication.Channel] {
	return func(yield func(replication.Key, replication.Channel) bool) {
		for key, c := range h.channels {
			if !yield(replication.Key{App: key.app, Name: key.name}, c) {
				return
			}
		}
	}
}

func (h *replicaHistory) Len() int { return len(h.channels) }

func (h *replicaHistory) Clear() {
	h.discharge()
	h.channels = make(map[replicaKey]*replicaChannel)
}

// Expire saves the rule cursor of each persisted channel that leaves memory.
func (h *replicaHistory) Expire() {
	h.sweep(h.host.elapsed(), h.host.cfg.Clock.Now().UnixMilli(), func(key replicaKey, c *replicaChannel) {
		if c.stored && !c.told.IsZero() {
			h.host.saveCursor(key.app, key.name, c.told)
		}
	})
}

// Offsets implements replication.Channel.
func (c *replicaChannel) Offsets() (since, last, cursor replication.Offset) {
	completeAfter, latest := c.History().Bounds()
	return offsetOf(completeAfter), offsetOf(latest), offsetOf(c.told)
}

// Publishes implements replication.Channel.
func (c *replicaChannel) Publishes(after replication.Offset, yield func(*frame.Delivery)) {
	c.History().Backlog(serial.Parse(after), yield)
}
