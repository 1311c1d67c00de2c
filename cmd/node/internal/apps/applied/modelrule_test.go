package applied

import (
	"fmt"
	"slices"
	"strings"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/auth"
)

// rule holds the decisions that a Keeper makes.
type rule interface {
	judge(State, File, situation) verdict
	deployed(State, File, situation) bool
	receiptOf(State, File, situation, verdict) receipt
	challenged(State, File, situation) bool
	// withdrawable reports whether a rollback of single nodes can withdraw the apps.
	withdrawable(*Apps) bool
}

// current is the product's rule.
type current struct{}

var currentRule rule = current{}

func (current) judge(s State, file File, at situation) verdict { return s.judge(file, at) }
func (current) deployed(s State, file File, at situation) bool { return s.deployed(file, at) }
func (current) withdrawable(apps *Apps) bool                   { return decodeHistory(nil, apps, 1)[0].FromFile }

func (current) challenged(s State, file File, at situation) bool {
	return s.challenged(file.Digest, at) != ""
}

func (current) receiptOf(s State, file File, at situation, _ verdict) receipt {
	return s.receiptOf(file, at)
}

// simulator does what the keepers of a cluster do with a rule, but without a log or goroutines. A version is the number of changes.
type simulator struct {
	rule
	files          [3]File
	receiptDigests []string

	logs     []State // without the nodes' rows
	numbers  map[string]int32
	accepted map[[2]uint8]uint8
	outcomes map[move]outcome
}

func newSimulator(r rule, c contents) *simulator {
	sim := &simulator{rule: r, receiptDigests: []string{"", restored}, logs: []State{{}}, numbers: map[string]int32{}, accepted: map[[2]uint8]uint8{}}
	sim.outcomes = map[move]outcome{}
	for f := range int8(3) {
		sim.files[f] = fileWith(c.digest(f))
		sim.receiptDigests = append(sim.receiptDigests, c.digest(f))
	}
	return sim
}

type move struct {
	world
	step
}

type outcome struct {
	world
	event
}

// after caches world.after, because many positions have the same world.
func (sim *simulator) after(w world, s step) (world, event) {
	o, known := sim.outcomes[move{w, s}]
	if !known {
		o.world, o.event = w.after(sim, s)
		sim.outcomes[move{w, s}] = o
	}
	return o.world, o.event
}

// view returns what a node knows.
func (sim *simulator) view(w *world, node int8) (State, situation) {
	s, at := sim.logs[w.log], situation{node: ids[node]}
	s.Files, s.receipts = map[string]string{}, map[string]receipt{}
	for i, h := range w.hosts {
		if h.exists {
			s.Files[ids[i]] = sim.files[h.file].Digest
			s.receipts[ids[i]] = receipt{sim.receiptDigests[h.receiptFile], uint64(h.receiptVersion)}
			at.members = append(at.members, ids[i])
		}
		if h.up {
			at.running = append(at.running, ids[i])
		}
	}
	at.alone = w.hosts[node].alone || len(at.members) == 1
	return s, at
}

func (sim *simulator) store(w *world, s State) {
	key := fmt.Sprint(s.Apps.By, s.history)
	n, known := sim.numbers[key]
	if !known {
		n = int32(len(sim.logs))
		sim.numbers[key] = n
		sim.logs = append(sim.logs, State{Apps: s.Apps, version: s.version, history: s.history})
	}
	w.log = n
}

// write is Keeper.write. previous is nil if the node's process has had no other file.
func (sim *simulator) write(w *world, s State, node string, file int8, by string, previous entries) {
	f := sim.files[file]
	if s.Apps == nil {
		s.history = history{{Digest: s.Files[node]}}
	} else {
		previous = entriesOf(s.Apps.Apps)
	}
	apps, _ := f.Apps()
	s.Apps = &Apps{Digest: f.Digest, By: by, Apps: apps}
	s.version++
	s.history = s.history.with(newRevision(f.Digest, previous, f.entries()))
	sim.storeDated(w, s)
	w.inEffect = file
}

// storeDated completes the latest revision as decodeHistory does.
func (sim *simulator) storeDated(w *world, s State) {
	last := &s.history[len(s.history)-1]
	last.Version, last.FromFile = s.version, sim.withdrawable(s.Apps)
	sim.store(w, s)
}

// react changes a world after a step of a host that was as in had. The host already has its new file.
func (sim *simulator) react(w *world, st step, had host) {
	firstUp := int8(slices.IndexFunc(w.hosts[:], func(h host) bool { return h.up }))
	own := w.hosts[firstUp].file
	switch st.action {
	case applies:
		s, at := sim.view(w, firstUp)
		sim.write(w, s, at.node, st.file, "operator", sim.files[own].entries())
	case stops:
		w.hosts[st.host].alone = false
	default:
		sim.takeUp(w, st, had)
	}
	if w.files() == 1<<own && w.inEffect != own {
		s, at := sim.view(w, firstUp)
		if sim.deployed(s, sim.files[own], at) {
			sim.write(w, s, at.node, own, byFile+byAllNodes, sim.files[own].entries())
			sim.takeUp(w, step{reloads, firstUp, own}, w.hosts[firstUp])
		}
	}
	for i := range w.hosts {
		h := &w.hosts[i]
		h.alone = false // the running nodes have had their time to agree, and a later step starts anew
		if s := sim.logs[w.log]; h.up {
			s.history = s.completedHistory(sim.files[h.file])
			if s.history != nil {
				sim.storeDated(w, s)
			}
		}
	}
}

// takeUp is Keeper.takeUp.
func (sim *simulator) takeUp(w *world, st step, had host) {
	h, file, before := &w.hosts[st.host], sim.files[st.file], sim.files[had.file]
	view := func() (State, situation) {
		s, at := sim.view(w, st.host)
		at.atStartup, s.newNode = st.action != reloads, st.action == joins
		if !s.newNode {
			s.Files[at.node], at.onDisk = before.Digest, before.Digest
		}
		if st.action == restores {
			at.onDisk = file.Digest
		}
		return s, at
	}
	s, at := view()
	if sim.challenged(s, file, at) {
		common := w.hosts[slices.IndexFunc(w.hosts[:], func(h host) bool { return h.up })].file
		s.Files[at.node] = sim.files[common].Digest // it stands for the node that applies the file
		sim.write(w, s, at.node, common, byFile, sim.files[common].entries())
		s, at = view()
	}
	v := sim.judge(s, file, at)
	if v != unchanged && v != rejected {
		by, previous := byFile, entries(nil)
		if v == completes {
			by += byAllNodes
		}
		if !at.atStartup || st.action == starts && sim.rule == currentRule { // version 0.9 has no diskRecord
			previous = before.entries()
		}
		sim.write(w, s, at.node, st.file, by, previous)
		s, at = view()
	}
	h.alone = !s.newNode && st.file != had.file && w.running() == 1
	if r := sim.receiptOf(s, file, at, v); r != (receipt{}) {
		h.receiptFile, h.receiptVersion = int8(slices.Index(sim.receiptDigests, r.digest)), int8(r.version)
	}
}

// acceptedKeys returns the keys with which clients can authenticate while nodes serve some files. All values are sets of bits.
func (sim *simulator) acceptedKeys(served, revoked uint8) uint8 {
	keys, known := sim.accepted[[2]uint8{served, revoked}]
	if known {
		return keys
	}
	var revocations definition.Revocations
	for bit := range 3 {
		if revoked>>bit&1 == 1 {
			revocations = revocations.With(definition.Secret{Value: fmt.Sprint("key", bit)}, 1)
		}
	}
	for f, file := range sim.files {
		if served>>f&1 == 1 {
			keys |= openKeys(file, revocations)
		}
	}
	sim.accepted[[2]uint8{served, revoked}] = keys
	return keys
}

// openKeys resolves a file's app as a node does. The IDs depend on the position, so a secret can return under another one.
func openKeys(file File, revocations definition.Revocations) (keys uint8) {
	app := config.App{ID: "demo"}
	for i, secret := range strings.Fields(file.Digest) {
		app.Keys = append(app.Keys, config.Key{Key: fmt.Sprintf("demo.id%d:%s", i, secret), Capability: map[string][]string{"*": {"*"}}})
	}
	credentials, _ := definition.Resolve(definition.Sources{ID: app.ID, File: &app, Revocations: revocations}).Credentials()
	for _, key := range auth.NewKeys(credentials).OfApp(app.ID) {
		keys |= 1 << (key.Secret[len("key")] - '0')
	}
	return keys
}
