package channel

import (
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

// The host calls these methods for a persisted channel, between steps.

// ExpireHistory removes expired publishes, so that ReadForEdit sees what the next step at the same moment will see.
func (s *State) ExpireHistory(now Moment) {
	var env history.Env
	s.fillHistoryEnv(&env, &now)
	s.history.Expire(&env)
}

// StreamNeedsDisk reports whether a channel that has just been activated must read its stream from disk.
func (s *State) StreamNeedsDisk(now Moment) bool {
	var env history.Env
	s.fillHistoryEnv(&env, &now)
	return s.history.StreamNeedsDisk(&env)
}

// ReadForEdit returns what must be read before a publish can change its messages, or nil if nothing must. p may be nil. Nothing is read
// once the channel is no longer persisted, because the disk does not have later edits.
func (s *State) ReadForEdit(p *frame.Publish) *history.Read {
	if p == nil || !s.profile.Mutable && p.Receipt == nil || !s.profile.Persist.Readable() {
		return nil
	}
	return s.history.ReadForEdit(p)
}

// Recover applies what was read from disk when the channel was activated; see history.Log.Recover.
func (s *State) Recover(now Moment, recent []*frame.Delivery, stream *history.StoredStream, effects []Effect) []Effect {
	var env history.Env
	s.fillHistoryEnv(&env, &now)
	s.history.Recover(&env, recent, stream, func(w history.Write) { effects = appendWrite(effects, w) })
	return effects
}

// UseDisk must precede each batch of steps; see history.Log.UseDisk.
func (s *State) UseDisk(now Moment, effects []Effect) []Effect {
	var env history.Env
	s.fillHistoryEnv(&env, &now)
	s.history.UseDisk(&env, func(w history.Write) { effects = appendWrite(effects, w) })
	return effects
}
