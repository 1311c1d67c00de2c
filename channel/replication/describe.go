package replication

import "innkeeper/channel/frame"

// describe answers a new owner's question about an earlier term, with the timers if this node owned it.
func (p *Partition) describe(to frame.GatewayID, epoch uint64, m *frame.CopyFetch) {
	record, applied := p.env.Records.Record(p.env.layout.Began, p.env.id)
	if applied < epoch {
		return // the partition log is behind on this node, and the owner will ask again
	}
	have := &frame.CopyHave{Stream: m.Stream}
	if p.sender == nil {
		p.describeReplica(have, askedEpoch(epoch, m), &record)
		p.handoff.sendTimers(to, epoch, m)
	}
	p.env.send(to, epoch, have)
}

// describeReplica adds what a new owner of 0.10 expects, which asks all members about each term that has no Record (remove in 0.12).
func (p *Partition) describeReplica(have *frame.CopyHave, term uint64, record *Record) {
	have.Of, have.Complete = p.receiver.rank(term, record)
	if p.abortedEpoch == term && have.Of == 0 {
		have.Hollow = 1
	}
}
