package raftstore

import "innkeeper/channel/event"

// The regions in which a channel is active are stored like channel members, in a set of their own. The region takes the user's place in
// the member key.

// Regions calls yield for every region in which a channel of a partition is active, grouped by channel, until yield returns false.
func (c *Channels) Regions(part uint32, yield func(app, channel, region string) bool) {
	c.walkMemberKeys(event.RegionActive, part, yield)
}
