package frame

import "encoding/json"

// PresenceCounts summarizes a presence set.
type PresenceCounts struct {
	Users         int32 // distinct client IDs other than the empty one
	ListedMembers int32 // members that are not Unlisted
	ListedUsers   int32 // distinct client IDs of those, including the empty one
}

// Unlisted reports whether the member is left out of Centrifugo's presence results, because it exists only for joins and leaves.
func (m *Member) Unlisted() bool {
	if !mayHaveKey(m.Extras, "unlisted") {
		return false
	}
	var attributes struct{ Unlisted bool }
	json.Unmarshal(ObjectOf(ObjectOf(m.Extras)["privileged"])["centrifugo"], &attributes) // anything but true leaves it false
	return attributes.Unlisted
}

// MemberCounter maintains the PresenceCounts of a changing set. The zero value is empty. A nil MemberCounter ignores changes.
type MemberCounter struct {
	counts PresenceCounts
	users  map[string]userMembers // by client ID
}

type userMembers struct{ all, listed int32 }

// Add counts a member.
func (c *MemberCounter) Add(m *Member) { c.change(m, 1) }

// Remove undoes Add for the same member.
func (c *MemberCounter) Remove(m *Member) { c.change(m, -1) }

func (c *MemberCounter) change(m *Member, by int32) {
	if c == nil {
		return
	}
	before := c.users[m.ClientID]
	after := before
	if after.all += by; !m.Unlisted() {
		after.listed += by
		c.counts.ListedMembers += by
		c.counts.ListedUsers += min(after.listed, 1) - min(before.listed, 1)
	}
	if m.ClientID != "" {
		c.counts.Users += min(after.all, 1) - min(before.all, 1)
	}
	switch {
	case after.all == 0:
		delete(c.users, m.ClientID)
	case c.users == nil:
		c.users = map[string]userMembers{m.ClientID: after}
	default:
		c.users[m.ClientID] = after
	}
}

// Counts returns the current counts.
func (c *MemberCounter) Counts() PresenceCounts { return c.counts }

// Size returns the estimated size of the counter in bytes.
func (c *MemberCounter) Size() int {
	if c == nil {
		return 0
	}
	return 256 + 48*len(c.users)
}
