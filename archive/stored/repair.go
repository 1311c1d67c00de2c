package stored

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"innkeeper/archive"
)

const (
	// repairEvery is the pause between two attempts to find sources, or to copy from them.
	repairEvery = 250 * time.Millisecond
	// repairGrace is how long a partition may have no sources before it is reported as unrepairable.
	repairGrace = 10 * time.Second
	// repairReminder is the interval at which that is logged.
	repairReminder = 5 * time.Minute
)

const lossRemedy = "start the nodes that are down, restore a backup, or run `innkeeper messages accept-loss` against this node to continue without the lost messages"

// forever is later than every publish.
var forever = archive.Serial{Ms: 1 << 62}

// repairer restores what a damaged store has lost.
type repairer struct {
	*env
	catalog  *catalog
	client   *peerClient
	verifier *verifier
	guard    *damageGuard
	eraser   *eraser
}

// repairDamage repairs the store whenever it is damaged, until the node stops.
func (rp *repairer) repairDamage(s *archive.Store) {
	for rp.life.Err() == nil {
		if s.Damage() == nil {
			select {
			case <-rp.guard.repair.wake:
			case <-rp.life.Done():
			}
			continue
		}
		rp.catalog.mu.Lock()
		rp.catalog.session = rand.Uint64() // ends the fenced transfers from the damaged database
		rp.catalog.mu.Unlock()
		if !rp.awaitJoin() {
			return
		}
		// Reads need sources while the salvage and the transfers are still running.
		var locating sync.WaitGroup
		done := make(chan struct{})
		locating.Go(func() { rp.locateSources(s, done) })
		r := repairRun{rp: rp, store: s}
		for !r.step() && rp.pause(repairEvery) {
		}
		close(done)
		locating.Wait()
		rp.guard.repair.wakeReaders()
	}
}

// locateSources keeps the sources of the damaged partitions up to date.
func (rp *repairer) locateSources(s *archive.Store, done <-chan struct{}) {
	for pause := repairEvery; ; {
		v, silent := rp.guard.viewDamage(s), map[string]bool{}
		_, unrepairable := rp.guard.damagedPartitions(s)
		for _, at := range v.pending() {
			was := rp.guard.repair.get(v.corruptions, at).sources
			if was != nil && !slices.ContainsFunc(was, func(node string) bool { return !rp.Cluster.IsLive(node) }) {
				continue
			}
			sources := rp.findSources(at, silent)
			rp.guard.repair.update(v.corruptions, at, func(p *partitionRepair) {
				p.sources, p.unrepairable = sources, p.unrepairable && sources == nil
			})
			if sources != nil {
				rp.guard.repair.wakeReaders()
			}
		}
		if pause = repairEvery; unrepairable > 0 {
			pause = repairGrace / 2 // every question costs the other nodes a sync
		}
		select {
		case <-time.After(pause):
		case <-done:
			return
		}
	}
}

// copyState is what another node has of a partition.
type copyState int

const (
	copyUnknown  copyState = iota // the node is unreachable or damaged
	copyPartial                   // it has nothing, or has never had all older messages
	copyFormer                    // it was complete, and is now catching up from this node
	copyComplete                  // it lacks nothing up to when it was last in sync
)

// askCopy records in silent the nodes that do not answer, and does not ask them again.
func (rp *repairer) askCopy(node string, at place, silent map[string]bool) copyState {
	if silent[node] || !rp.Cluster.IsLive(node) {
		return copyUnknown
	}
	a, err := rp.client.ask(rp.life, node, question{at, forever})
	state := copyComplete
	if err == nil && a.older == withAsker {
		state = copyFormer
		a, err = rp.client.ask(rp.life, node, question{at, a.since})
	}
	switch {
	case err == nil && a.since != (archive.Serial{}) && a.older == withNobody:
		return state
	case err == nil || errors.Is(err, errFetching):
		return copyPartial
	}
	silent[node] = !isDamaged(err)
	return copyUnknown
}

// findSources returns nodes that together have every acknowledged message of a partition, or nil. One complete in-sync replica is enough.
// Otherwise all other members are needed, and at least one of them must have replicated the whole partition.
func (rp *repairer) findSources(at place, silent map[string]bool) []string {
	isSelf := func(node string) bool { return node == rp.Node }
	states := map[string]copyState{}
	for _, node := range slices.DeleteFunc(rp.InSync(at.layout, at.part), isSelf) {
		if states[node] = rp.askCopy(node, at, silent); states[node] == copyComplete {
			return []string{node}
		}
	}
	if rp.Replicas == 0 {
		return nil
	}
	others, replicated := slices.DeleteFunc(rp.Cluster.Nodes(), isSelf), false
	for _, node := range others {
		state, asked := states[node]
		if !asked {
			state = rp.askCopy(node, at, silent)
		}
		if state == copyUnknown {
			return nil
		}
		replicated = replicated || state >= copyFormer
	}
	if !replicated {
		return nil
	}
	return others
}

// repairRun is one repair, from the salvage to the last transfer.
type repairRun struct {
	rp    *repairer
	store *archive.Store

	damage     *archive.Damage // the result of the last salvage
	since      time.Time       // when that ended
	scavenged  time.Time
	reminded   time.Time
	lastFailed string
}

// step makes one attempt, and reports whether the store is intact.
func (r *repairRun) step() bool {
	rp, s := r.rp, r.store
	if d := s.Damage(); d != nil && d.Salvaging && !r.salvage() {
		return false
	}
	v := rp.guard.viewDamage(s)
	if v.Damage == nil {
		rp.Logger.Info("message store repaired: all messages were salvaged from its own files")
		return true
	}
	if v.Salvaging || len(v.table.Slots) == 0 {
		return false
	}
	if r.damage != v.Damage {
		r.damage, r.since, r.scavenged, r.reminded = v.Damage, time.Now(), time.Time{}, time.Time{}
	}
	var stuck []place
	for _, at := range v.pending() {
		if sources := rp.guard.repair.get(v.corruptions, at).sources; sources == nil {
			stuck = append(stuck, at)
		} else {
			r.copyFrom(v, at, sources)
		}
	}
	if len(stuck) > 0 && time.Since(r.since) >= repairGrace {
		r.handleStuck(v, stuck)
	}
	if len(v.pending()) > 0 || s.Resolve(rp.life, v.Damage) != nil {
		return false
	}
	rp.Logger.Info("message store repaired")
	return true
}

func (r *repairRun) salvage() bool {
	rp := r.rp
	withoutDeleted := rp.eraser.withoutDeleted() // an unreadable tombstone must not bring deleted messages back
	err := r.store.Salvage(rp.life, archive.SalvagePlan{
		Entry: withoutDeleted,
		Keep:  func(c archive.Channel) archive.Keep { return rp.keepOnDisk(c, rp.Persist(c.App, c.Name)) },
	})
	if err != nil && err.Error() != r.lastFailed {
		r.lastFailed = err.Error()
		rp.logFailure("salvaging the message store failed and will be retried", err)
	}
	rp.guard.repair.wakeReaders()
	return err == nil
}

// copyFrom repairs a partition from its sources.
func (r *repairRun) copyFrom(v damageView, at place, sources []string) {
	rp := r.rp
	rp.catalog.mu.RLock()
	held := rp.catalog.parts[at] != nil // otherwise this node claims no copy, and fetches one when it needs it
	rp.catalog.mu.RUnlock()
	for i := 0; held && i < len(sources); i++ {
		if err := rp.verifier.mergeFrom(r.store, at, sources[i], rp.client.archiveOf(sources[i]), v.hashes(at)); err != nil {
			rp.Logger.Debug("repairing a partition failed and will be retried", "partition", at.part, "from", sources[i], "err", err)
			rp.guard.repair.update(v.corruptions, at, func(p *partitionRepair) { p.sources = nil })
			return
		}
	}
	rp.markRepaired(v, at)
}

// markRepaired lets a partition be read again. Its verification starts over, because the lost database may have held merged messages.
func (rp *repairer) markRepaired(v damageView, at place) {
	rp.catalog.mu.Lock()
	if rp.catalog.verifications[at] != nil {
		rp.verifier.startMerge(at)
	}
	rp.catalog.mu.Unlock()
	rp.guard.repair.update(v.corruptions, at, func(p *partitionRepair) { *p = partitionRepair{repaired: true} })
	rp.guard.repair.wakeReaders()
}

// handleStuck deals with the partitions that have no sources.
func (r *repairRun) handleStuck(v damageView, stuck []place) {
	rp := r.rp
	if time.Since(r.scavenged) >= repairGrace {
		stuck = slices.DeleteFunc(stuck, func(at place) bool { return r.scavenge(v, at) })
		r.scavenged = time.Now()
	}
	var channels []string
	for _, at := range stuck {
		rp.guard.repair.update(v.corruptions, at, func(p *partitionRepair) { p.unrepairable = p.sources == nil && !p.repaired })
		for _, c := range v.Within(v.hashes(at).First, v.hashes(at).Last) {
			channels = append(channels, c.App+"/"+c.Name)
		}
	}
	if v.Unknown {
		channels = []string{"any"}
	}
	if limit := rp.Patience(); limit > 0 && time.Since(r.since) >= limit {
		_, _ = rp.AcceptLoss() // it fails only if there is new damage, which the next step handles
	} else if len(stuck) > 0 && time.Since(r.reminded) >= repairReminder {
		r.reminded = time.Now()
		rp.Logger.Error("stored messages are damaged and no intact copy is reachable, so the affected channels are unavailable: "+lossRemedy,
			"partitions", len(stuck), "channels", channels[:min(len(channels), 20)])
	}
}

// scavenge merges whatever the live members have of a partition, even if they are stale or damaged themselves. It reports whether that has
// provably restored every lost channel.
func (r *repairRun) scavenge(v damageView, at place) bool {
	rp, hashes := r.rp, v.hashes(at)
	for _, node := range rp.Cluster.Nodes() {
		if node == rp.Node || !rp.Cluster.IsLive(node) {
			continue
		}
		if err := rp.verifier.mergeFrom(r.store, at, node, rp.client.archiveOf(node), hashes); isDamaged(err) {
			_ = rp.verifier.mergeFrom(r.store, at, node, rp.client.remoteArchive(node, []byte{askSalvaged}), hashes) // the check below decides
		}
	}
	if v.Unknown {
		return false
	}
	for _, c := range v.Within(hashes.First, hashes.Last) {
		if restored, _ := r.store.Restored(c); !restored {
			return false
		}
	}
	rp.markRepaired(v, at)
	return true
}

// AcceptLoss gives up the damaged messages of which no copy is reachable, and returns the number of partitions that become available.
// Clients that resume from an earlier position in those partitions are notified that messages may be missing.
func (rp *repairer) AcceptLoss() (partitions int, err error) {
	s := rp.store.Load()
	if s == nil {
		return 0, nil
	}
	v := rp.guard.viewDamage(s)
	for _, at := range v.pending() {
		if !rp.guard.repair.get(v.corruptions, at).unrepairable || v.Salvaging {
			continue
		}
		rp.catalog.mu.Lock()
		if p := rp.catalog.parts[at]; p != nil { // the merge that follows replaces an unfinished fetch
			rp.catalog.parts[at] = &part{since: later(p.since, archive.Serial{Ms: rp.Clock.Now().UnixMilli()})}
			rp.check(s.SetMark(at.mark(), rp.catalog.parts[at].encode(), nil))
		}
		rp.catalog.mu.Unlock()
		rp.markRepaired(v, at)
		partitions++
	}
	if partitions > 0 {
		rp.Logger.Error("an operator accepted the loss of damaged stored messages", "partitions", partitions)
	} else if v.Damage != nil {
		return 0, errors.New("the automatic repair is still running, and has not found any message to be lost; try again later")
	}
	return partitions, nil
}
