package frame

// Modes is the set of operations that an attachment may perform on its channel.
type Modes uint16

// The channel modes.
const (
	ModePresence Modes = 1 << iota
	ModePublish
	ModeSubscribe
	ModePresenceSubscribe
	_ // unused, so that Ably's flags convert with a shift
	ModeAnnotationPublish
	ModeAnnotationSubscribe
	_
	ModeObjectSubscribe
	ModeObjectPublish
)

// Has reports whether m includes all of the given modes.
func (m Modes) Has(modes Modes) bool { return m&modes == modes }

// Counts returns what one attachment with these modes adds to the occupancy of its channel. It leaves PresenceMembers at 0,
// because members are not attachments.
func (m Modes) Counts() Counts {
	var c Counts
	c[Connections] = 1
	count := func(mode Modes, category Category) {
		if m.Has(mode) {
			c[category] = 1
		}
	}
	count(ModePublish, Publishers)
	count(ModeSubscribe, Subscribers)
	count(ModePresence, PresenceConnections)
	count(ModePresenceSubscribe, PresenceSubscribers)
	count(ModeObjectPublish, ObjectPublishers)
	count(ModeObjectSubscribe, ObjectSubscribers)
	return c
}
