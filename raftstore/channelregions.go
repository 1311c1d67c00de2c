package raftstore

// The regions in which a channel is active are stored like channel members, in a set of their own. The region takes the user's place in
// the member key.

// ChannelRegions calls yield for every region in which a channel of a partition is active, grouped by channel, until yield returns false.
func (s *Store) ChannelRegions(part uint32, yield func(app, channel, region string) bool) {
	s.walkMemberKeys(RegionActive, part, yield)
}
