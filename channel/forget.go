package channel

import (
	"slices"
	"time"

	"innkeeper/actor"
	"innkeeper/channel/frame"
)

// Forgotten says which messages are deleted for good: those of a channel or of all channels of an app, of one client or of all, published up
// to an instant. A publish keeps its place and its id in memory, so that one that is retried does not come back.
type Forgotten struct {
	App      string `json:"app"`
	Name     string `json:"channel,omitempty"`   // "": all channels
	ClientID string `json:"client_id,omitempty"` // "": all clients
	UntilMs  int64  `json:"until_ms"`            // Unix time
	// Purge marks the deletion of the app itself, which also removes streams and the IDs of publishes.
	Purge bool `json:"purge,omitempty"`
}

// In says whether a channel may have such messages.
func (f *Forgotten) In(app, name string) bool {
	return f.App == app && (f.Name == "" || f.Name == name)
}

// from is what is left of a publish: itself when nothing of it is deleted.
func (f *Forgotten) from(d *frame.Delivery) *frame.Delivery {
	late := d.TimeMs > f.UntilMs
	switch {
	case late && !f.restored(d) || len(d.Messages)+len(d.Presence) == 0:
		return d
	case late || f.ClientID == "":
		return d.Light()
	}
	mine := func(m *frame.Message) bool {
		return m.ClientID == f.ClientID || m.Edit != nil && m.Edit.By == f.ClientID
	}
	member := func(m frame.Member) bool { return m.ClientID == f.ClientID }
	if !slices.ContainsFunc(d.Messages, func(m frame.Message) bool { return mine(&m) }) && !slices.ContainsFunc(d.Presence, member) {
		return d
	}
	left := *d
	left.Presence = slices.DeleteFunc(slices.Clone(d.Presence), member)
	left.Messages = slices.Clone(d.Messages)
	messages := 0
	for i := range left.Messages {
		m := &left.Messages[i]
		switch {
		case !mine(m):
			messages++
		case m.Edit != nil && m.Edit.Action == frame.MessageDelete && m.ClientID != f.ClientID:
			*m = blanked(m) // or what it deleted would be back
			messages++
		default:
			*m = emptied(m) // others keep their places
		}
	}
	if messages+len(left.Presence) == 0 {
		return d.Light()
	}
	return &left
}

// restored says whether a publish changes a deleted message, all of which it may contain. It can be later than the deletion: owners accept
// changes until they know of that.
func (f *Forgotten) restored(d *frame.Delivery) bool {
	if !frame.Edits(d.Messages) {
		return false
	}
	m := &d.Messages[0]
	return !m.Edit.Annotates() && m.Edit.CreatedMs <= f.UntilMs && (f.ClientID == "" || m.ClientID == f.ClientID)
}

// emptied is what stands in the place of a deleted message. That of a change or an annotation still says what it was about, since all messages
// of a publish have an Edit or none has.
func emptied(m *frame.Message) frame.Message {
	if m.Edit == nil {
		return frame.Message{}
	}
	e := m.Edit
	return frame.Message{Edit: &frame.Edit{Action: e.Action, Serial: e.Serial, CreatedMs: e.CreatedMs, Version: e.Version, VersionMs: e.VersionMs}}
}

// blanked is a deletion of another client's message, without anything that its maker wrote. The data and extras that a deletion leaves may be
// its maker's, so they go as well. The name stays: subscribers choose by it.
func blanked(m *frame.Message) frame.Message {
	left := emptied(m)
	left.Name, left.ClientID, left.Kind, left.Extras = m.Name, m.ClientID, frame.StringData, []byte(`{}`)
	if m.Encoding == "json" { // chat clients read an object
		left.Encoding, left.Data = m.Encoding, []byte(`{}`)
	}
	return left
}

// complete gives messages of a publish the Edit that they lack among others. Deletions by earlier versions left such
// publishes on disk and in copies.
func complete(d *frame.Delivery) *frame.Delivery {
	i := slices.IndexFunc(d.Messages, func(m frame.Message) bool { return m.Edit != nil })
	if i < 0 {
		return d
	}
	like := frame.Message{Edit: d.Messages[i].Edit}
	for i := range d.Messages {
		if m := &d.Messages[i]; m.Edit == nil {
			*m = emptied(&like)
		}
	}
	return d
}

// Rewrite is what deletions leave of a publish in an Archive: nil when it is to be removed, data itself when it stays as it is.
func Rewrite(data []byte, deletions ...Forgotten) ([]byte, error) {
	m, err := frame.DecodeToGateway(data)
	if err != nil {
		return nil, err
	}
	d, ok := m.(*frame.Delivery)
	if !ok {
		return nil, frame.ErrFrame
	}
	left := complete(d)
	for i := range deletions {
		if deletions[i].Purge && d.TimeMs <= deletions[i].UntilMs {
			return nil, nil
		}
		left = deletions[i].from(left)
	}
	switch {
	case left == d:
		return data, nil
	case left.IsEmpty() && !hasState(left): // a mark stays, or its offsets could be used again after a restart
		return nil, nil
	default:
		return frame.AppendToGateway(nil, left), nil
	}
}

// forget deletes messages, and all that was worked out from them.
func (h *history) forget(f *Forgotten) {
	if f.Purge {
		h.purge(f.UntilMs)
	}
	h.stream.forget(f)
	changed, live := false, map[int]*frame.Delivery{}
	for i := range h.entries {
		e := &h.entries[i]
		if i >= h.shown && e.extra != nil {
			live[i] = e.extra.live
		}
		d := e.delivery()
		if left := f.from(d); left != d {
			size := deliverySize(left)
			h.bytes += size - e.size
			e.kept, e.packed, e.size, changed = left, "", size, true
			delete(live, i)
		}
	}
	if h.older = nil; !changed {
		return
	}
	h.relink()
	for i, d := range live {
		if d != nil {
			h.entries[i].extra = &extra{live: d}
		}
	}
}

// forget deletes messages of a copy.
func (r *replica) forget(f *Forgotten) {
	for key, c := range r.channels {
		if f.In(key.app, key.name) {
			c.history.forget(f)
			c.unlink() // only owners work out what messages have become
			if f.Purge && c.history.empty() && c.present.len() == 0 {
				r.remove(key, c)
			}
		}
	}
}

// deletedKept is for how long deletions are applied to histories that come here: longer than any node has messages in memory.
const deletedKept = 3 * time.Hour

// Forget deletes messages from the memory of this node, where it owns channels and where it keeps replicas. A history that is on its way
// to this node, to a partition that changes its owner, loses them when it is here.
func (h *Host) Forget(f Forgotten) {
	h.mu.Lock()
	h.deleted = append(slices.DeleteFunc(h.deleted, func(old Forgotten) bool {
		return old == f || h.cfg.Clock.Earliest().Sub(time.UnixMilli(old.UntilMs)) > deletedKept
	}), f)
	h.mu.Unlock()
	for l := h.layout.Load(); l != nil; l = l.former.Load() {
		for i := range l.parts {
			l.parts[i].forgetMessages(&f)
		}
	}
}

func (p *partition) forgetMessages(f *Forgotten) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.channels.all(func(a *activation) bool {
		if f.In(a.state.app, a.state.name) {
			a.Offer(Input{Kind: InForget, Forget: f}, actor.NoLimit)
		}
		return true
	})
	for history := range p.replication.Histories() {
		history.(*replicaHistory).forget(f)
	}
}
