package stored

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"innkeeper/archive"
	"innkeeper/archive/remote"
	"innkeeper/channel"
)

const (
	// fetchesMax is how many partitions are fetched at the same time.
	fetchesMax = 2
	// fetchRate bounds what all of them take together, in bytes per second.
	fetchRate = 32 << 20
	// fetchAgain is the pause after nobody could be reached, or a transfer broke off.
	fetchAgain = 500 * time.Millisecond
	// fetchWaits is what that pause grows to while another node still fetches what it has: each attempt compares all channels.
	fetchWaits = 30 * time.Second
)

// fetch brings this disk in line with those of the nodes that have what p lacks.
func (m *Messages) fetch(s *archive.Store, at place, p *part, v *verification) {
	for !m.Cluster.Joined() { // who is a member is not known before
		if !m.pause(fetchAgain) {
			return
		}
	}
	complete := false // those that were asked last had everything
	for i, from := range p.lacks {
		if i == 0 || from.until != p.lacks[i-1].until {
			if complete {
				break
			}
			complete = true
		}
		if !m.fetchAll(s, at, p, from) {
			return
		}
		complete = complete && from.older == withNobody && !from.none
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.parts[at] != p || m.life.Err() != nil {
		return
	}
	v.fetchedFrom(p.lacks)
	next := &part{since: p.readable()}
	m.parts[at] = next
	m.check(s.SetMark(at.mark(), next.encode(), nil))
}

// fetchAll tries until everything is here that a source has, or the part is another one. It is false when the node ends.
func (m *Messages) fetchAll(s *archive.Store, at place, p *part, from *source) bool {
	began, again := time.Now(), fetchAgain
	for told := false; ; {
		limit := m.Patience()
		found, err := m.find(from, limit > 0 && time.Since(began) >= limit)
		if err == nil && found {
			m.note(s, at, p)
			if err = m.fetchFrom(s, at, p, from); err == nil && from.older == withAnother {
				err = errFetching // until that node has them
			}
			began = time.Now() // that node was there until now, at least
		}
		m.setError(from, err)
		if err == nil || m.life.Err() != nil || !m.isCurrent(at, p) {
			return m.life.Err() == nil
		}
		if !told {
			told = true
			m.Logger.Info("older messages of a partition are on other nodes' disks, and cannot be fetched yet", "partition", at.part, "err", err)
		}
		if !errors.Is(err, errFetching) {
			again = fetchAgain
		}
		if !m.pause(again) {
			return false
		}
		again = min(2*again, fetchWaits)
	}
}

const (
	// settlePoll is how often Settle looks.
	settlePoll = 200 * time.Millisecond
	// settleStill is how long nothing may arrive before Settle gives up: what is missing may be on a node that is gone.
	settleStill = 5 * time.Second
)

// Settle waits until this disk has all that live nodes have for it: then each of those may be removed. It also returns when nothing arrives
// for settleStill, and logs that. report receives the number of partitions that still lack messages and the reason, if one is known, each time
// either changes. The error is that of ctx.
func (m *Messages) Settle(ctx context.Context, report func(partitions int, why error)) error {
	tick := time.NewTicker(settlePoll)
	defer tick.Stop()
	var last string
	moved, left, fetched := time.Now(), 0, int64(0)
	for {
		n, why := m.arriving()
		if bytes := m.fetched.Load(); n != left || bytes != fetched {
			moved, left, fetched = time.Now(), n, bytes
		}
		if n == 0 {
			return nil
		}
		if time.Since(moved) >= settleStill {
			m.Logger.Warn("stored messages of some partitions cannot be fetched now: remove no node before this one has them", "partitions", n, "err", why)
			return nil
		}
		if now := fmt.Sprint(n, why); now != last {
			report(n, why)
			last = now
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// arriving counts the partitions of which live nodes have messages that this disk lacks.
func (m *Messages) arriving() (n int, why error) {
	if m.store.Load() == nil && m.Known() {
		return 0, nil // no namespace keeps anything
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	for at, p := range m.parts {
		i := slices.IndexFunc(p.lacks, func(s *source) bool { return !s.none && slices.ContainsFunc(s.Nodes, m.Cluster.IsLive) })
		if i >= 0 {
			n++
			why = cmp.Or(why, p.lacks[i].err)
		} else if slices.ContainsFunc(m.unmerged(at), m.Cluster.IsLive) {
			n++
		}
	}
	return n, why
}

// find looks for a node that has what is lacking. It is false when there is nothing to be had, also because the nodes that do not answer are
// given up.
func (m *Messages) find(s *source, giveUp bool) (found bool, err error) {
	q, left := question{place{s.Layout, s.Part}, s.until}, false
	var removed []string
	best, bestNode := answer{}, ""
	for _, node := range s.Nodes {
		if !m.Cluster.KeepsMessages(node) || bestNode != "" && (best.older == withNobody || !m.Cluster.IsLive(node)) {
			continue
		}
		a, failure := m.ask(m.life, node, q)
		if failure != nil {
			if m.Cluster.IsMember(node) {
				left = true
			} else {
				removed = append(removed, node)
			}
			err = errors.Join(err, fmt.Errorf("node %s: %w", node, failure))
			continue
		}
		// A node whose store was wiped has only recent messages, so prefer one that has all of them.
		if a.since != (archive.Serial{}) && (bestNode == "" || a.older == withNobody) {
			best, bestNode = a, node
		}
	}
	if bestNode != "" {
		m.mu.Lock()
		defer m.mu.Unlock()
		s.found(bestNode, best)
		return true, nil
	}
	if left && !giveUp {
		return false, err
	}
	if left {
		m.Logger.Error("stored messages are given up: no node that has them came back within channels.persist_wait", "partition", s.Part, "nodes", s.Nodes, "err", err)
	}
	if !left && len(removed) > 0 {
		m.Logger.Warn("stored messages that only removed nodes have are given up", "partition", s.Part, "nodes", removed)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.found("", answer{}) // whatever was told before
	return false, nil
}

// note writes down what was found out of a partition's sources.
func (m *Messages) note(s *archive.Store, at place, p *part) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.parts[at] == p {
		m.check(s.SetMark(at.mark(), p.encode(), nil))
	}
}

// setError notes why messages cannot be fetched from a source at the moment.
func (m *Messages) setError(from *source, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	from.err = err
}

func (m *Messages) isCurrent(at place, p *part) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.parts[at] == p
}

func (m *Messages) fetchFrom(s *archive.Store, at place, p *part, from *source) error {
	select {
	case m.slots <- struct{}{}:
		defer func() { <-m.slots }()
	case <-m.life.Done():
		return m.life.Err()
	}
	if !m.isCurrent(at, p) {
		return nil
	}
	if err := m.awaitRoom(s, at, p, from); err != nil {
		return err
	}
	plan := m.plan(s, at, p, from)
	if from.verified {
		plan.Whole = from.since
		return remote.Fetch(m.life, s, m.fencedArchiveOf(from.node, from.session), plan)
	}
	plan.Disputed = func(c archive.Channel, keep archive.Keep, kept []archive.Serial) error {
		return m.removeRetried(s, c, keep, kept)
	}
	return remote.Fetch(m.life, s, m.archiveOf(from.node), plan)
}

// plan describes a transfer from a source that removes nothing from this disk.
func (m *Messages) plan(s *archive.Store, at place, p *part, from *source) remote.Plan {
	return remote.Plan{
		First: from.First, Last: from.Last, Until: from.until, Whole: archive.Serial{Ms: math.MaxInt64},
		Entry: m.withoutDeleted(),
		Keep: func(c archive.Channel) (archive.Keep, bool) {
			keep := m.Persist(c.App, c.Name)
			return keepOf(c.Name, keep), keep != (channel.Persist{})
		},
		Pause: func(_ context.Context, bytes int) error {
			m.fetched.Add(int64(bytes))
			if !m.pause(time.Duration(bytes) * fetchesMax * time.Second / fetchRate) {
				return m.life.Err()
			}
			return m.awaitRoom(s, at, p, from)
		},
	}
}
