package host

import (
	"slices"

	"innkeeper/channel"
	"innkeeper/channel/replication"
	"innkeeper/channel/serial"
	"innkeeper/cluster/ring"
)

// storeClaim prepares the message store for a new term: it records which nodes hold the messages of earlier terms. That must be durable
// before the partition log names the term. Guarded by partition.mu.
type storeClaim struct {
	inSync  []replication.Replica // as the partition log has them: a term that never served has not written what it took over
	started bool
	done    bool
}

// ready starts the claim if necessary and reports whether it is durable. The partition is woken when it becomes so.
func (c *storeClaim) ready(t *term) bool {
	p, archive := t.partition, t.partition.host.cfg.Archive
	if archive == nil || c.started {
		return archive == nil || c.done
	}
	c.started = true
	done := func() {
		p.locked(func() { c.done = true })
		p.nudge()
	}
	switch from, own, since := c.holders(p); {
	case own && archive.Since(p.of.began, p.id) != (channel.Stamp{}):
		archive.Verify(p.of.began, p.id)
		archive.Flush(done)
	case own: // under the previous layout
		archive.SetSince(p.of.began, p.id, since, nil, done)
	default:
		archive.SetSince(p.of.began, p.id, t.since, from, done)
	}
	return false
}

// holders returns the other nodes that have the acknowledged messages of earlier terms on disk. own is set if this node is one of them,
// and since is then the stamp from which it has them. Disks outlive a process, so nodes are compared by id alone; the archive verifies a
// disk that an earlier process wrote.
func (c *storeClaim) holders(p *partition) (list []channel.Holders, own bool, since channel.Stamp) {
	cfg := &p.host.cfg
	own = true
	add := func(l *layout, part uint32, inSync []replication.Replica) {
		var nodes []string
		for _, r := range inSync {
			nodes = append(nodes, r.Node)
		}
		has := cfg.Archive.Since(l.began, part)
		own = own && !has.IsZero() && slices.Contains(nodes, cfg.Self.Node)
		since = serial.Max(since, has)
		h := l.holders(part, slices.DeleteFunc(nodes, func(node string) bool { return node == cfg.Self.Node }))
		h.First, h.Last = max(h.First, ring.First(p.id, len(p.of.parts))), min(h.Last, ring.Last(p.id, len(p.of.parts)))
		list = append(list, h)
	}
	if len(c.inSync) > 0 {
		add(p.of, p.id, c.inSync)
		return list, own, since
	}
	former := p.of.former.Load()
	if former == nil || cfg.Records == nil {
		since = cfg.Archive.Since(p.of.began, p.id)
		return nil, !since.IsZero(), since
	}
	for part, last := ring.Overlap(p.id, len(p.of.parts), len(former.parts)); part <= last; part++ {
		if record, _ := cfg.Records.Record(former.began, part); len(record.InSync) > 0 {
			add(former, part, record.InSync)
		}
	}
	return list, own && len(list) > 0, since
}

// holders describes nodes that have a whole partition on disk.
func (l *layout) holders(part uint32, nodes []string) channel.Holders {
	return channel.Holders{Layout: l.began, Part: part, First: ring.First(part, len(l.parts)), Last: ring.Last(part, len(l.parts)), Nodes: nodes}
}
