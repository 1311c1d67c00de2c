package channel

import (
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

// RuleKey identifies a rule in the stored positions of a channel. It is never 0.
type RuleKey uint64

// RulePositions has the positions of the rules that are beyond a channel's cursor.
type RulePositions interface {
	// Of returns zero for any other rule.
	Of(RuleKey) Stamp
}

// Backlog describes the stored publishes that rules have not delivered. Its methods may be called from any goroutine.
type Backlog interface {
	// Undelivered yields the channels of a partition that have publishes after the rules' cursor on this disk. It blocks. complete is false
	// while other nodes may have more.
	Undelivered(layout uint64, part uint32, parts int, yield func(Undelivered)) (complete bool)
	// SaveRulePosition records that one rule has delivered a channel beyond the rules' cursor. It never blocks.
	SaveRulePosition(c frame.Position, keep Persist, rule RuleKey, at Stamp)
	// RulePosition returns that position, or zero. It blocks. With an error, another node may know a later one.
	RulePosition(c frame.Position, rule RuleKey) (Stamp, error)
	// ForClients returns the disk without the publishes of a channel that are stored only for rules. It blocks.
	ForClients(c frame.Position) history.Source
	// Dropped returns up to where undelivered publishes of an app may have been removed together with the row of their channel.
	Dropped(app string) Stamp
}

// Undelivered is a stored channel that is behind its cursor.
type Undelivered struct {
	App, Name      string
	Cursor, Latest Stamp
	Ahead          RulePositions // nil if there are none
}
