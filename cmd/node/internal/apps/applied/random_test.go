package applied

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

var seeds = flag.Uint64("seeds", 60, "how many seeds TestRandomDeployments runs")

// operator changes a fleet at random, and checks the documented rule. It judges by its own record of what it did and of which apps
// were in effect, not by the receipts and the history in the log.
type operator struct {
	*fleet
	random *rand.Rand
	steps  []string

	releases []string // every file so far
	target   string   // the file that is being rolled out
	machines map[string]machine
	changes  []change
}

type machine struct {
	file  string
	since int // the number of changes when it got the file
}

type change struct {
	file    string
	applied bool // by config apply
}

func TestRandomDeployments(t *testing.T) {
	var rollbacks, refusals int
	for seed := range *seeds {
		withFleet(t, func(f *fleet) {
			o := &operator{
				fleet: f, random: rand.New(rand.NewPCG(seed, 0)), steps: []string{fmt.Sprint("seed ", seed)},
				releases: []string{"old"}, target: "old", changes: []change{{file: "old"}},
				machines: map[string]machine{"a": {"old", 0}, "b": {"old", 0}, "c": {"old", 0}},
			}
			o.restart("a", o.edit("old")) // until the first change, each node uses its own file
			for range 30 {
				o.step()
				if o.state().Ignored(o.running()) {
					refusals++
				}
			}
			if o.state().Apps.fromAllNodes() {
				rollbacks++
			}
			o.finish()
		})
	}
	if rollbacks == 0 || refusals == 0 {
		t.Errorf("%d runs ended with a file that needed the rule, and files were ignored after %d steps; want some of each", rollbacks, refusals)
	}
}

func (o *operator) pick(list []string) string { return list[o.random.IntN(len(list))] }

func (o *operator) inEffect() string { return o.changes[len(o.changes)-1].file }

// edit returns a file that adds a new key to another one, and may remove a key.
func (o *operator) edit(file string) string {
	keys := strings.Fields(file)
	if o.random.IntN(2) == 0 {
		keys = keys[1:]
	}
	file = strings.Join(append(keys, fmt.Sprint("key", len(o.releases))), " ")
	o.releases = append(o.releases, file)
	return file
}

func (o *operator) step() {
	running, id := o.running(), o.pick(o.members())
	isRunning := slices.Contains(running, id)
	switch action := o.random.IntN(12); {
	case action < 2:
		o.target = o.edit(o.target)
		o.rollOut(1 + o.random.IntN(len(running)))
	case action < 4: // a rollback to one of the latest releases
		o.target = o.pick(o.releases[max(0, len(o.releases)-3):])
		o.rollOut(1 + o.random.IntN(2*len(running)))
	case action == 4:
		o.restart(id, o.machines[id].file)
	case action == 5: // an old disk
		o.restart(id, o.pick(o.releases))
	case action == 6 && isRunning:
		o.sighup(id, o.pick([]string{o.machines[id].file, o.target, o.edit(o.machines[id].file)}))
	case action == 7:
		file := o.pick([]string{o.target, o.edit(o.inEffect())})
		o.steps = append(o.steps, fmt.Sprintf("config apply %q", file))
		o.apply(file)
		o.changes = append(o.changes, change{file, true})
		o.check("")
	case action == 8 && len(running) < 5:
		o.add(o.pick([]string{o.target, o.pick(o.releases)}))
	case action > 8 && len(running) > 2:
		o.steps = append(o.steps, "stop "+id)
		o.stop(id)
		if action == 9 {
			o.remove(id)
		}
		o.check("")
	}
}

// rollOut restarts at most limit of the running nodes that lack the target, as a StatefulSet does.
func (o *operator) rollOut(limit int) {
	for _, id := range slices.Backward(o.running()) {
		if limit > 0 && o.machines[id].file != o.target {
			o.restart(id, o.target)
			limit--
		}
	}
}

func (o *operator) add(file string) {
	id, m := fmt.Sprint("n", len(o.machines)), machine{file, len(o.changes)}
	for _, other := range o.running() {
		if o.machines[other].file == file {
			m.since = min(m.since, o.machines[other].since)
		}
	}
	o.steps = append(o.steps, fmt.Sprintf("add %s with %q", id, file))
	o.machines[id] = m
	o.start(id, file)
	o.check("")
}

// give records a node's file, and reports whether it has changed.
func (o *operator) give(id, file string) bool {
	changed := o.machines[id].file != file
	if changed {
		o.machines[id] = machine{file, len(o.changes)}
	}
	return changed
}

func (o *operator) restart(id, file string) {
	o.steps = append(o.steps, fmt.Sprintf("start %s with %q", id, file))
	mayApply := o.give(id, file) && !o.bringsBack(file)
	o.start(id, file)
	if !mayApply {
		file = ""
	}
	o.check(file)
}

func (o *operator) sighup(id, file string) {
	o.steps = append(o.steps, fmt.Sprintf("reload %s with %q", id, file))
	mayApply := o.give(id, file) || !o.changes[len(o.changes)-1].applied
	o.reload(id, file)
	if !mayApply {
		file = ""
	}
	o.check(file)
}

// bringsBack reports whether a file has a key that was removed.
func (o *operator) bringsBack(file string) bool {
	has := func(file, key string) bool { return slices.Contains(strings.Fields(file), key) }
	return slices.ContainsFunc(strings.Fields(file), func(key string) bool {
		return !has(o.inEffect(), key) && slices.ContainsFunc(o.changes, func(c change) bool { return has(c.file, key) })
	})
}

// required returns the file that all running nodes have, or "" if they differ or a later change has replaced it.
func (o *operator) required() string {
	running := o.running()
	file, earliest := o.machines[running[0]].file, len(o.changes)
	for _, id := range running {
		m := o.machines[id]
		if m.file != file {
			return ""
		}
		earliest = min(earliest, m.since)
	}
	replaced := false
	for i, c := range o.changes[earliest:] {
		kept := c.applied
		for _, m := range o.machines {
			movedOn := m.file != file && m.since > earliest+i
			kept = kept || m.file == c.file || movedOn
		}
		replaced = c.file != file && (replaced || kept)
	}
	if replaced {
		return ""
	}
	return file
}

// check compares the apps in effect with the rule. early is a file that one node may apply before the others have it, or "".
func (o *operator) check(early string) {
	o.wait()
	s, required := o.state(), o.required()
	got := s.Apps.Digest
	switch {
	case required != "" && got != required:
		o.fail("the deployed file %q is not in effect, but %q", required, got)
	case !slices.Contains([]string{required, early, o.inEffect()}, got):
		o.fail("the file %q has replaced %q without being deployed", got, o.inEffect())
	case got != o.inEffect():
		o.changes = append(o.changes, change{file: got})
	}
	ignored := !slices.ContainsFunc(o.running(), func(id string) bool { return o.machines[id].file == got })
	if s.Ignored(o.running()) != ignored {
		o.fail("the status does not say that ignored is %v", ignored)
	}
}

// finish checks that no past keeps a complete rollout from taking effect, even that of the first file.
func (o *operator) finish() {
	for _, o.target = range []string{o.edit(o.target), "old"} {
		o.rollOut(len(o.machines))
		if o.inEffect() != o.target {
			o.fail("a complete rollout of %q is ignored", o.target)
		}
	}
}

func (o *operator) fail(format string, args ...any) {
	o.t.Fatalf("%s\nafter:\n%s", fmt.Sprintf(format, args...), strings.Join(o.steps, "\n"))
}
