package client

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
)

// RemainTime is how long members stay present after their connection was lost.
const RemainTime = 15 * time.Second

// Member identifies a member of a presence set.
type Member struct{ ClientID, ConnID string }

func (m Member) String() string { return m.ClientID + "@" + m.ConnID }

// Presence is what a client knows of the members of a channel, kept by the rules of the SDKs: the newer of two events
// counts, and who is missing from a complete sync is gone.
type Presence struct {
	members map[Member]frame.Member
	own     map[string]frame.Member // what the client entered, by client id
	since   map[string]time.Time    // when the server confirmed each own member, with nothing said against it since
	queued  []frame.Member          // to be sent once the channel is attached

	syncing bool
	began   time.Time       // of the sync that runs, or of the last one
	residue map[Member]bool // members that the sync has not shown so far
	gap     bool            // the sync follows a loss of continuity
}

func (p *Presence) init() {
	if p.members == nil {
		p.members, p.own, p.since = make(map[Member]frame.Member), make(map[string]frame.Member), make(map[string]time.Time)
	}
}

func (p *Presence) forget() {
	p.own, p.since, p.queued = make(map[string]frame.Member), make(map[string]time.Time), nil
}

// Present lists who is present as client@connection=data, sorted. ok is false while something is still to come.
func (c *Client) Present(name string) (list []string, ok bool) {
	ch := c.Channel(name)
	if ch == nil || ch.state != attached || ch.Presence.syncing || len(c.pending)+len(ch.Presence.queued) > 0 {
		return nil, false
	}
	return ch.Presence.List(), true
}

// List lists the members as client@connection=data, sorted.
func (p *Presence) List() (list []string) {
	for key, m := range p.members {
		list = append(list, key.String()+"="+string(m.Data))
	}
	slices.Sort(list)
	return list
}

// Entered lists the client's own members in the same form.
func (c *Client) Entered(name string) (list []string) {
	if ch := c.Channel(name); ch != nil {
		for id, m := range ch.Presence.own {
			list = append(list, Member{id, c.id}.String()+"="+string(m.Data))
		}
	}
	slices.Sort(list)
	return list
}

// IsPresent tells whether a member is the client's own, on its last connection. since is when the server confirmed it, zero
// when that is still to come or a leave is under way.
func (c *Client) IsPresent(name string, m Member) (since time.Time, ok bool) {
	ch := c.Channel(name)
	if ch == nil || m.ConnID != c.id {
		return time.Time{}, false
	}
	_, ok = ch.Presence.own[m.ClientID]
	return ch.Presence.since[m.ClientID], ok
}

// Announce lets one of the client's members enter, update or leave, once the channel is attached.
func (c *Client) Announce(name string, m frame.Member) {
	ch := c.Channel(name)
	ch.Presence.init()
	ch.Presence.keep(m)
	if ch.state == attached {
		c.announce(ch, []frame.Member{m})
	} else {
		ch.Presence.queued = append(ch.Presence.queued, m)
	}
}

// keep notes what is said of an own member.
func (p *Presence) keep(m frame.Member) {
	if m.Action == frame.Leave {
		delete(p.own, m.ClientID)
		delete(p.since, m.ClientID)
	} else {
		p.own[m.ClientID] = m
	}
}

func (c *Client) announce(ch *Channel, members []frame.Member) {
	for i, m := range members {
		if m.ID == "" {
			m.ID = c.id + ":" + strconv.FormatInt(c.serial, 10) + ":" + strconv.Itoa(i)
		}
		ch.Presence.keep(m) // again: what was queued before may have brought one back
	}
	c.publish(&Publish{Channel: ch.Name, Members: members})
}

// confirmMembers notes which members an acknowledged frame has made. One with a later leave that has no answer may already
// be seen leaving.
func (c *Client) confirmMembers(p *Publish) {
	ch := c.Channel(p.Channel)
	if ch == nil {
		return
	}
	for _, m := range p.Members {
		leaves := func(l frame.Member) bool { return l.Action == frame.Leave && l.ClientID == m.ClientID }
		leaving := slices.ContainsFunc(ch.Presence.queued, leaves) || slices.ContainsFunc(c.pending, func(q *Publish) bool {
			return q.Channel == p.Channel && slices.ContainsFunc(q.Members, leaves)
		})
		_, own := ch.Presence.own[m.ClientID]
		if _, known := ch.Presence.since[m.ClientID]; own && !known && !leaving && m.Action != frame.Leave {
			ch.Presence.since[m.ClientID] = time.Now()
		}
	}
}

// syncPresence begins a new set, and enters the client's own members again.
func (c *Client) syncPresence(ch *Channel, pm *wire.ProtocolMessage) {
	p := &ch.Presence
	p.init()
	p.startSync(pm.Error != nil)
	if !pm.Flags.Has(wire.FlagHasPresence) {
		c.endSync(ch)
	}
	var again []frame.Member
	for _, id := range slices.Sorted(maps.Keys(p.own)) {
		m := p.own[id]
		m.Action = frame.Enter
		if !strings.HasPrefix(m.ID, c.id+":") {
			m.ID = ""
		}
		again = append(again, m)
	}
	if len(again) > 0 {
		c.announce(ch, again)
	}
	queued := p.queued
	p.queued = nil
	for _, m := range queued {
		c.announce(ch, []frame.Member{m})
	}
}

func (c *Client) takePresence(ch *Channel, pm *wire.ProtocolMessage) {
	sync := pm.Action == wire.ActionSync
	if !sync {
		ch.advance(pm)
	} else if !ch.Presence.syncing {
		ch.Presence.startSync(false)
	}
	for i := range pm.Presence {
		m := &pm.Presence[i]
		c.takeMember(ch, frame.Member{
			Action: frame.PresenceAction(m.Action), ID: m.ID, ClientID: m.ClientID, ConnID: m.ConnectionID, Data: m.Data, TimeMs: m.Timestamp,
		})
	}
	if _, cursor, _ := strings.Cut(pm.ChannelSerial, ":"); sync && cursor == "" {
		c.endSync(ch)
	}
}

func (p *Presence) startSync(gap bool) {
	p.syncing, p.began, p.residue, p.gap = true, time.Now(), make(map[Member]bool), gap
	for key, m := range p.members {
		if m.Action != frame.Absent {
			p.residue[key] = true
		}
	}
}

func (c *Client) endSync(ch *Channel) {
	p := &ch.Presence
	for key, m := range p.members {
		if p.residue[key] && !p.gap {
			c.On.Vanished(ch, &m, p.began.Add(-c.SyncAge))
		}
		if p.residue[key] || m.Action == frame.Absent {
			delete(p.members, key)
		}
	}
	p.syncing, p.residue = false, nil
}

// takeMember is one event, or one member of a sync.
func (c *Client) takeMember(ch *Channel, m frame.Member) {
	p := &ch.Presence
	key := Member{m.ClientID, m.ConnID}
	delete(p.residue, key)
	was, found := p.members[key]
	if found && !isNewer(&m, &was) {
		return
	}
	if m.Action != frame.Leave {
		m.Action = frame.Present
		p.members[key] = m
		return
	}
	if _, _, said := said(&m); found && was.Action != frame.Absent && !said {
		c.On.Vanished(ch, &m, time.UnixMilli(m.TimeMs))
	}
	if delete(p.members, key); p.syncing {
		m.Action = frame.Absent // an older page may still list it
		p.members[key] = m
	}
}

// said returns the msgSerial and index in a member's id. ok is false for an event that its own connection did not send.
func said(m *frame.Member) (serial, index int64, ok bool) {
	rest, ok := strings.CutPrefix(m.ID, m.ConnID+":")
	a, b, _ := strings.Cut(rest, ":")
	serial, err := strconv.ParseInt(a, 10, 64)
	index, err2 := strconv.ParseInt(b, 10, 64)
	return serial, index, ok && err == nil && err2 == nil
}

// isNewer is the SDKs' rule of which of two events counts. It is written apart from the server's on purpose.
func isNewer(m, than *frame.Member) bool {
	s, i, ok := said(m)
	t, j, also := said(than)
	if !ok || !also {
		return m.TimeMs >= than.TimeMs
	}
	return s > t || s == t && i > j
}
