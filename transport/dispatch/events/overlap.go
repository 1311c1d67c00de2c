package events

import "time"

// overlap keeps the order per channel when another node, or another pass of this one, sent before and its requests were given up. Their
// connections are closed, yet a slow target may go on working on what it has read, for as long as its timeout. If it was sent
// the same batch again meanwhile, knew it and accepted it at once, the channel's next event would overtake the first. So whatever
// may have been in flight is only sent again when the target must have finished. Events that came later, in other lanes, need not wait.
//
// Targets that are not slow, with a timeout below the lease, are sent everything at once. After a crash they have finished, as the lease ran out
// first. After a planned change of leadership they may not have: to wait then would delay the events of every change by a timeout.
type overlap struct {
	last  uint64    // nothing behind it was in flight
	until time.Time // by then the target has finished
}

// overlap is what a pass that begins now has to wait for.
func (s *sender) overlap(now time.Time, cursor uint64) overlap {
	if s.rule.Timeout < s.config.LeaseTTL {
		return overlap{}
	}
	_, last, _ := s.config.Log.Read(s.rule.App, cursor, 0)
	return overlap{last: last, until: now.Add(s.rule.Timeout)}
}

// wait is when an event may be sent at the earliest; the zero time if at once.
func (o *overlap) wait(seq uint64) time.Time {
	if seq > o.last {
		return time.Time{}
	}
	return o.until
}
