package transport

import (
	"cmp"
	"slices"
	"strings"

	"innkeeper/cluster/ring"
	"innkeeper/transport/ably/wire"
)

// AttachmentInfo describes to an operator one connection's hold on a channel.
type AttachmentInfo struct {
	Connection string `json:"connection"`
	ClientID   string `json:"client_id"` // "" for an unidentified client
	Modes      string `json:"modes"`     // granted, separated by commas
	As         string `json:"as"`        // the name that the client wrote: another one than the channel's for a view of it
	Attached   bool   `json:"attached"`  // the owner has confirmed it
	Remote     string `json:"remote"`
	SinceMs    int64  `json:"since_ms"` // the connection's begin, Unix milliseconds
}

// AttachmentPlace is a place in the order of the attachments to a channel: those of the oldest connections come first. Nodes exchange
// it as JSON: fields are added, never renamed.
type AttachmentPlace struct {
	SinceMs        int64
	Connection, As string
}

// Place is where the attachment is in the order.
func (a *AttachmentInfo) Place() AttachmentPlace {
	return AttachmentPlace{a.SinceMs, a.Connection, a.As}
}

// Compare orders places.
func (p AttachmentPlace) Compare(o AttachmentPlace) int {
	return cmp.Or(cmp.Compare(p.SinceMs, o.SinceMs), strings.Compare(p.Connection, o.Connection), strings.Compare(p.As, o.As))
}

// Attachments describes up to limit attachments to a channel at this gateway, those behind a place (nil: the first), and says how many
// there are in all. It asks the channel's shard and so takes as long as that one's current batch.
func (g *Gateway) Attachments(app, name string, after *AttachmentPlace, limit int) (list []AttachmentInfo, total int) {
	s := g.shardOf(ring.Hash(app, name))
	done := make(chan struct{})
	look := func(s *shard) {
		defer close(done)
		list, total = s.attachmentsOf(channelKey{app, name}, after, limit)
	}
	if s.in.force(command{kind: doInspect, what: look}) {
		select {
		case <-done:
		case <-s.done: // it ended before it looked
			return nil, 0
		}
	}
	return list, total
}

// attachmentsOf describes only what it returns: the shard's other channels wait meanwhile, and there may be very many attachments.
func (s *shard) attachmentsOf(key channelKey, after *AttachmentPlace, limit int) (list []AttachmentInfo, total int) {
	ch := s.at(ring.Hash(key.app, key.name)).channels[key]
	if ch == nil {
		return nil, 0
	}
	if limit <= 0 {
		return nil, len(ch.attachments)
	}
	place := func(a *attachment) AttachmentPlace { return AttachmentPlace{a.conn.since, a.conn.id, a.name} }
	var first []*attachment // those of the page, in order
	for _, a := range ch.attachments {
		at := place(a)
		if after != nil && at.Compare(*after) <= 0 || len(first) == limit && at.Compare(place(first[limit-1])) > 0 {
			continue
		}
		i, _ := slices.BinarySearchFunc(first, at, func(b *attachment, at AttachmentPlace) int { return place(b).Compare(at) })
		first = slices.Insert(first[:min(len(first), limit-1)], i, a)
	}
	for _, a := range first {
		info := AttachmentInfo{
			Connection: a.conn.id, Modes: wire.ModeNames(a.granted), As: a.name, Attached: a.attached,
			Remote: a.conn.raw.RemoteAddr().String(), SinceMs: a.conn.since,
		}
		if who := a.conn.who.Load(); who != nil {
			info.ClientID = who.ClientID
		}
		list = append(list, info)
	}
	return list, len(ch.attachments)
}
