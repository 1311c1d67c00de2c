package channel

import "innkeeper/channel/frame"

// Backlog describes the stored publishes that rules have not delivered. Its methods may be called from any goroutine.
type Backlog interface {
	// Undelivered yields the channels of a partition that have publishes after the rules' cursor on this disk. It blocks. complete is false
	// while other nodes may have more.
	Undelivered(layout uint64, part uint32, parts int, yield func(Undelivered)) (complete bool)
	// BeyondLimits returns the newest publish of a channel that is stored only because rules have not delivered it, or zero. It blocks.
	BeyondLimits(c frame.Position) Stamp
	// Dropped returns up to where undelivered publishes of an app may have been removed together with the row of their channel.
	Dropped(app string) Stamp
}

// Undelivered is a stored channel that is behind its cursor.
type Undelivered struct {
	App, Name      string
	Cursor, Latest Stamp
}
