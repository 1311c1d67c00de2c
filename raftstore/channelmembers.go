package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"

	"innkeeper/channel/event"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/wire"
)

// Channel members are the users that are present on a channel, as opposed to the members of the cluster. They are stored like occupied
// channels. In records, events and the member set, the name is a member key:
//
//	length of the channel name (2 bytes, big endian), channel name, user
//
// An entry has the hash of its channel, so a channel's members are adjacent, sorted by user, and in the channel's partition.

const memberKeyHead = 2

func memberKey(channel, user string) []byte {
	b := make([]byte, 0, memberKeyHead+len(channel)+len(user))
	return append(append(binary.BigEndian.AppendUint16(b, uint16(len(channel))), channel...), user...)
}

// splitMemberKey returns the parts of a member key. Both are empty if the key is malformed.
func splitMemberKey(key []byte) (channel, user []byte) {
	if len(key) < memberKeyHead {
		return nil, nil
	}
	end := memberKeyHead + int(binary.BigEndian.Uint16(key))
	if end >= len(key) {
		return nil, nil
	}
	return key[memberKeyHead:end], key[end:]
}

// checkMemberKey fails the decoder if t is a member transition with a malformed key.
func (t *rawTransition) checkMemberKey(d *wire.Reader) {
	if !t.kind.HasUser() {
		return
	}
	if _, user := splitMemberKey(t.name); len(user) == 0 {
		d.Fail(errors.New("member event without a user"))
	}
}

// channel returns the name of the channel that t is about.
func (t *rawTransition) channel() []byte {
	if !t.kind.HasUser() {
		return t.name
	}
	channel, _ := splitMemberKey(t.name)
	return channel
}

// key returns the key of t in the set that it changes.
func (t *rawTransition) key() key {
	return key{hash: ring.Hash(text(t.app), text(t.channel())), app: t.app, name: t.name}
}

// hasMemberTransitions reports whether valid records contain a transition with a member key.
func hasMemberTransitions(records []byte) bool {
	for d := (wire.Reader{Rest: records}); len(d.Rest) > 0; {
		r := readRecord(&d)
		body := wire.Reader{Rest: r.body}
		var t rawTransition
		for range r.count {
			if t.read(&body); t.kind.HasUser() {
				return true
			}
		}
	}
	return false
}

// Members calls yield for every user on every channel of a partition, grouped by channel, until yield returns false.
func (c *Channels) Members(part uint32, yield func(app, channel, user string) bool) {
	c.walkMemberKeys(event.MemberAdded, part, yield)
}

// walkMemberKeys walks a partition of the set that transitions of a kind change.
func (c *Channels) walkMemberKeys(kind event.Kind, part uint32, yield func(app, channel, user string) bool) {
	c.store.fsm.mu.Lock()
	var f frozen
	if set, _ := c.store.fsm.state.setOf(kind); int(part) < len(set) {
		f = set[part].freeze()
	}
	c.store.fsm.mu.Unlock()
	f.after(key{}, func(e entry) bool {
		channel, user := splitMemberKey(e.name)
		return yield(string(e.app), string(channel), string(user))
	})
}

// MemberQuery selects a page of channel members.
type MemberQuery struct {
	AsOf    uint64 // seq of the newest event that the page reflects
	App     string
	Channel string // only this channel; empty for all
	Prefix  string // only channels whose name has this prefix
	// AfterChannel and AfterUser are the last member of the previous page. They are empty for the first page.
	AfterChannel, AfterUser string
	Limit                   int // 1000 if not positive
}

// ChannelMember is a user on a channel.
type ChannelMember struct {
	Channel, User string
	Seq           uint64 // of the MemberAdded event
	SinceMs       int64
}

// MemberPage lists channel members exactly as of q.AsOf, and reports whether more follow. It fails as OccupiedPage does.
func (c *Channels) MemberPage(q MemberQuery) (members []ChannelMember, more bool, err error) {
	p := page{begin: event.MemberAdded, end: event.MemberRemoved, app: q.App, prefix: q.Prefix, channel: q.Channel, limit: q.Limit}
	if channel := q.AfterChannel; channel != "" || q.Channel != "" {
		if channel == "" {
			channel = q.Channel // an empty user sorts before all of the channel's members
		}
		p.start, p.after = true, key{hash: ring.Hash(q.App, channel), app: []byte(q.App), name: memberKey(channel, q.AfterUser)}
	}
	if err := c.fillPage(&p, q.AsOf); err != nil {
		return nil, false, fmt.Errorf("members as of %d: %w", q.AsOf, err)
	}
	members = make([]ChannelMember, len(p.entries))
	for i, e := range p.entries {
		channel, user := splitMemberKey(e.name)
		members[i] = ChannelMember{Channel: string(channel), User: string(user), Seq: e.seq, SinceMs: e.sinceMs}
	}
	return members, p.more, nil
}

// HasMembers reports whether this node's copy of the log has a member on any channel of an app.
func (c *Channels) HasMembers(app string) bool {
	members, _, err := c.MemberPage(MemberQuery{AsOf: c.store.View().LastSeq, App: app, Limit: 1})
	return len(members) > 0 || err != nil
}
