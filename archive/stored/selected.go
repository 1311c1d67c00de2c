package stored

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"innkeeper/archive"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
)

// countTimeout bounds a node's scan, because the deletion waits for it.
const countTimeout = 2 * time.Second

// Found is what a deletion selects. It is also the answer to askSelected.
type Found struct {
	Messages, Channels int
	// Complete is false if the numbers are lower bounds.
	Complete bool
}

// CountSelected asks the owners of the affected partitions how many messages a Selection has.
func (ps *peerServer) CountSelected(ctx context.Context, f channel.Forgotten) Found {
	ctx, cancel := context.WithTimeout(ctx, countTimeout+time.Second)
	defer cancel()
	before := ps.owners(f)
	nodes := slices.Compact(slices.Sorted(slices.Values(before)))
	answers := make([]Found, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { answers[i] = ps.countOn(ctx, node, f) })
	}
	asking.Wait()
	total := Found{Complete: len(nodes) > 0 && slices.Equal(before, ps.owners(f))}
	for _, a := range answers {
		total = Found{total.Messages + a.Messages, total.Channels + a.Channels, total.Complete && a.Complete}
	}
	return total
}

func (ps *peerServer) owners(f channel.Forgotten) (nodes []string) {
	slots := ps.Cluster.Table().Slots
	for i, slot := range slots {
		if _, _, affected := selectedHashes(f, uint32(i), len(slots)); affected {
			nodes = append(nodes, slot.Owner)
		}
	}
	return nodes
}

// selectedHashes returns the range of a partition's hashes in which f can select channels.
func selectedHashes(f channel.Forgotten, part uint32, partitions int) (first, last uint64, affected bool) {
	if f.Name == "" {
		return ring.First(part, partitions), ring.Last(part, partitions), true
	}
	hash := ring.Hash(f.App, f.Name)
	return hash, hash, ring.Partition(hash, partitions) == part
}

// countOn returns an incomplete result for a node that does not answer.
func (ps *peerServer) countOn(ctx context.Context, node string, f channel.Forgotten) (found Found) {
	if node == ps.Node {
		return ps.countOwned(ctx, f)
	}
	if !ps.Cluster.IsLive(node) {
		return Found{}
	}
	selection, _ := json.Marshal(f) // plain data
	answer, err := ps.Cluster.Ask(ctx, node, append([]byte{askSelected}, selection...))
	if err != nil || json.Unmarshal(answer, &found) != nil {
		return Found{}
	}
	return found
}

func (ps *peerServer) answerSelected(ctx context.Context, selection []byte) ([]byte, error) {
	var f channel.Forgotten
	if err := json.Unmarshal(selection, &f); err != nil {
		return nil, err
	}
	return json.Marshal(ps.countOwned(ctx, f))
}

// countOwned counts in the partitions that this node owns, so that no replica counts.
func (ps *peerServer) countOwned(ctx context.Context, f channel.Forgotten) Found {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	counts, found := ps.CountInMemory(f), Found{Complete: true}
	s, table := ps.store.Load(), ps.Cluster.Table()
	for i, slot := range table.Slots {
		first, last, affected := selectedHashes(f, uint32(i), len(table.Slots))
		storedHere := s != nil && slot.Owner == ps.Node
		if !affected || !storedHere {
			continue
		}
		intact := ps.hasAll(s, place{table.Began, uint32(i)})
		err := s.Channels(first, last, archive.Channel{}, func(c archive.Channel, _ archive.Usage) bool {
			if !f.In(c.App, c.Name) {
				return ctx.Err() == nil
			}
			n, err := ps.countStored(ctx, s, c, &f)
			if n > counts[c.Name] { // memory has the latest of the same messages
				counts[c.Name] = n
			}
			intact = intact && err == nil
			return ctx.Err() == nil
		})
		scanned := err == nil && ctx.Err() == nil
		found.Complete = found.Complete && intact && scanned
	}
	for _, n := range counts {
		found.Messages += n
	}
	found.Channels = len(counts)
	return found
}

// hasAll reports whether a partition is neither damaged nor being fetched.
func (ps *peerServer) hasAll(s *archive.Store, at place) bool {
	if ps.guard.checkPartition(s, at) != nil {
		return false
	}
	ps.catalog.mu.RLock()
	defer ps.catalog.mu.RUnlock()
	p := ps.catalog.parts[at]
	return p == nil || len(p.lacks) == 0
}

func (ps *peerServer) countStored(ctx context.Context, s *archive.Store, c archive.Channel, f *channel.Forgotten) (n int, err error) {
	withoutDeleted := ps.eraser.erasure.redactor(c, false)
	err = s.Read(c, archive.Range{}, func(_ archive.Serial, data []byte) bool {
		m, err := frame.DecodeToGateway(withoutDeleted(data))
		if d, ok := m.(*frame.Delivery); ok && err == nil {
			n += f.Count(d)
		}
		return ctx.Err() == nil
	})
	return n, err
}
