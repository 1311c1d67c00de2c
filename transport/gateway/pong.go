package gateway

import "sync/atomic"

// pongState tracks the answer to a connection's latest heartbeat. It is safe for concurrent use.
type pongState struct{ state atomic.Uint32 }

const (
	pongReceived uint32 = iota
	pongInFlight        // the heartbeat or its answer may still be in transit
	pongOverdue         // a healthy client would have answered by now
)

// expect notes a new heartbeat. It returns false if the previous one is still unanswered.
func (p *pongState) expect() bool { return p.state.CompareAndSwap(pongReceived, pongInFlight) }

// receive notes an answer, and reports whether one was due.
func (p *pongState) receive() bool { return p.state.Swap(pongReceived) != pongReceived }

func (p *pongState) markOverdue()  { p.state.CompareAndSwap(pongInFlight, pongOverdue) }
func (p *pongState) due() bool     { return p.state.Load() != pongReceived }
func (p *pongState) overdue() bool { return p.state.Load() == pongOverdue }
