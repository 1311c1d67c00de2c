package history

import (
	"strings"

	"innkeeper/channel/frame"
)

// turns has the highest msgSerial that each connection has published. It is needed while clients may retry publishes that an earlier owner
// accepted and whose history is lost.
//
// A connection's acknowledgments are ordered, so a client can retry a publish that was accepted long ago, while its acknowledgment waited for
// that of another channel. Its gateway has meanwhile forwarded later publishes. Accepting the retry now would put it after them.
type turns map[string]*int64

// tracksTurn reports whether the order of a publish must be checked. After IDRetention nothing is retried, and without retention no retry is
// recognized anyway.
func (env *Env) tracksTurn(p *frame.Publish) bool {
	return env.Age < env.IDRetention && env.Retention > 0 && p.ConnID != "" && p.MsgSerial != frame.NoSerial
}

// OutOfTurn reports whether later publishes of the same connection were already accepted. The publish, which is no known retry, was
// then either accepted by an earlier owner or refused, and must not be added now.
func (l *Log) OutOfTurn(env *Env, p *frame.Publish) bool {
	if l.buf == nil || !env.tracksTurn(p) {
		return false
	}
	last := l.buf.turns[p.ConnID]
	if r := p.Rollup; last != nil && r != nil && len(r.Parts) > 0 {
		return r.Parts[0].MsgSerial < *last // p.MsgSerial may belong to a part that was a retry
	}
	return last != nil && p.MsgSerial < *last
}

// RecordTurn notes the msgSerial of a publish, after Append.
func (l *Log) RecordTurn(env *Env, p *frame.Publish) {
	if !env.tracksTurn(p) {
		return
	}
	b := l.buf
	last := b.turns[p.ConnID]
	if last == nil {
		if b.turns == nil {
			b.turns = make(turns)
		}
		last = new(int64)
		b.turns[strings.Clone(p.ConnID)] = last
	}
	*last = max(*last, p.MsgSerial)
}
