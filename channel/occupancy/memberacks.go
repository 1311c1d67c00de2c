package occupancy

import (
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/channel/input"
)

// ackKey identifies the answer to a presence change.
type ackKey struct {
	to  input.Gateway
	req uint64
}

// heldAck is an answer that waits until a number of MemberAdded proposals are committed.
type heldAck struct {
	to     input.Gateway
	answer frame.ToGateway
	needs  uint64
}

// heldConfirm is a version of a gateway's registration that can be confirmed when a number of MemberAdded proposals are committed.
type heldConfirm struct{ version, needs uint64 }

// Added notes the commit of a MemberAdded.
func (t *Members) Added() { t.committed++ }

// ExpectAck notes that the answer to a presence change has to pass HoldAck.
func (t *Members) ExpectAck(to input.Gateway, req uint64) {
	if t == nil {
		return
	}
	if t.expected == nil {
		t.expected = make(map[ackKey]struct{})
	}
	t.expected[ackKey{to, req}] = struct{}{}
}

// HoldsAcks reports whether HoldAck would take any answer.
func (t *Members) HoldsAcks() bool {
	return t != nil && len(t.expected) > 0 && (t.committed < t.proposed || len(t.held) > 0)
}

// HoldAck takes the answer to a presence change, until all earlier MemberAdded proposals are committed. It returns false for any other
// answer. HoldsAcks must be true.
func (t *Members) HoldAck(to input.Gateway, answer *frame.Published) bool {
	key := ackKey{to, answer.Req}
	_, expected := t.expected[key]
	if expected {
		delete(t.expected, key)
		t.held = append(t.held, heldAck{to, answer, t.proposed})
	}
	return expected
}

// ReleaseAcks calls send for the answers that no longer have to wait, in their original order.
func (t *Members) ReleaseAcks(send func(input.Gateway, frame.ToGateway)) {
	if t == nil {
		return
	}
	for ; len(t.held) > 0 && t.held[0].needs <= t.committed; t.held = t.held[1:] {
		send(t.held[0].to, t.held[0].answer)
	}
	if t.committed == t.proposed {
		t.expected, t.held, t.confirms = nil, nil, nil
	}
}

// confirmable returns the latest version of a gateway's registration whose members are all committed, if that has not been returned
// before. Confirming earlier versions keeps a steady flow of new users from delaying all attaches indefinitely.
func (t *Members) confirmable(g input.Gateway, latest uint64) (version uint64, ok bool) {
	if t == nil || t.committed == t.proposed {
		return latest, true
	}
	// A gateway that has dropped the channel in between starts its versions again.
	queue := slices.DeleteFunc(t.confirms[g], func(c heldConfirm) bool { return c.version > latest })
	switch last := len(queue) - 1; {
	case last >= 0 && queue[last].version == latest:
	case last >= 0 && queue[last].needs == t.proposed:
		queue[last].version = latest
	default:
		queue = append(queue, heldConfirm{latest, t.proposed})
	}
	for len(queue) > 0 && queue[0].needs <= t.committed {
		version, ok, queue = queue[0].version, true, queue[1:]
	}
	if t.confirms == nil {
		t.confirms = make(map[input.Gateway][]heldConfirm)
	}
	t.confirms[g] = queue
	return version, ok
}
