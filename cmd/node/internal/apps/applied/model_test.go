package applied

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"innkeeper/cmd/internal/testkit/process"
)

// This file explores every history of a cluster with up to four nodes and three files. A history is a list of steps that the cluster can
// observe. modelrule_test.go applies a rule to them, and stories_test.go judges the results.

var (
	depth    = flag.Int("steps", 4, "steps of each history")
	examples = flag.Int("examples", 3, "shortest histories to print for each kind of failure")
	seeds    = flag.Uint64("seeds", 100, "how many histories TestModelMatchesKeepers compares")
)

var ids = []string{"a", "b", "c", "d"}

// contents gives the keys of the files A, B and C as bits. A is the founders' file.
type contents [3]uint8

var families = []contents{{1, 2, 4}, {1, 2, 1 | 4}, {1, 1 | 2, 2 | 4}}

func (c contents) digest(file int8) string {
	var keys []string
	for bit := range 3 {
		if c[file]>>bit&1 == 1 {
			keys = append(keys, fmt.Sprint("key", bit))
		}
	}
	return strings.Join(keys, " ")
}

func (c contents) keys(files uint8) (keys uint8) {
	for f := range c {
		if files>>f&1 == 1 {
			keys |= c[f]
		}
	}
	return keys
}

type action uint8

const (
	starts   action = iota // or restarts
	restores               // starts with an old file and the data directory of that time
	reloads
	stops
	joins
	applies
)

type step struct {
	action     action
	host, file int8
}

type host struct {
	exists, up, joined, alone bool
	file                      int8
	// Its receipt: a position in receiptDigests, and a version.
	receiptFile, receiptVersion int8
}

// world is everything that the cluster can know.
type world struct {
	hosts    [4]host
	inEffect int8  // -1: each node uses its own file
	log      int32 // a position in simulator.logs
}

// order sorts interchangeable hosts, so that equivalent worlds are equal.
func (h host) order() int {
	n := int(h.file)<<16 | int(h.receiptFile)<<12 | int(h.receiptVersion)
	for i, b := range []bool{h.alone, h.joined, h.up, h.exists} {
		if b {
			n |= 1 << (20 + i)
		}
	}
	return n
}

func (w *world) steps() (list []step) {
	for i, h := range w.hosts {
		i := int8(i)
		if !h.exists {
			list = append(list, step{joins, i, 0}, step{joins, i, 1}, step{joins, i, 2})
			break
		}
		for f := range int8(3) {
			if f != h.file {
				list = append(list, step{restores, i, f})
			}
			if f != h.file || !h.up {
				list = append(list, step{starts, i, f})
			}
			if h.up {
				list = append(list, step{reloads, i, f})
			}
		}
		if h.up && w.running() > 1 {
			list = append(list, step{stops, i, h.file})
		}
	}
	return append(list, step{applies, 0, 0}, step{applies, 0, 1}, step{applies, 0, 2})
}

func (w *world) running() (n int) {
	for _, h := range w.hosts {
		if h.up {
			n++
		}
	}
	return n
}

// files returns the files of the running nodes as bits.
func (w *world) files() (set uint8) {
	for _, h := range w.hosts {
		if h.up {
			set |= 1 << h.file
		}
	}
	return set
}

// served returns the files whose apps some node serves, as bits.
func (w *world) served() uint8 {
	if w.inEffect < 0 {
		return w.files()
	}
	return 1 << w.inEffect
}

func founded(founders int) world {
	w := world{inEffect: -1}
	for i := range founders {
		w.hosts[i] = host{exists: true, up: true}
	}
	return w
}

func (w world) after(sim *simulator, s step) (world, event) {
	h := &w.hosts[s.host]
	had := *h
	e := event{
		action: s.action, had: had.file, file: s.file, before: w.served(),
		joined: had.joined && s.action == stops, first: s.action == joins && w.files()>>s.file&1 == 0,
	}
	if s.action != applies {
		h.exists, h.up, h.file, h.joined = true, s.action != stops, s.file, h.joined || s.action == joins
	}
	sim.react(&w, s, had)
	e.alone, e.running, e.after = !w.hosts[1].exists, w.files(), w.served()
	return w, e
}

// trail is a history as text, such as "start A>B =B; stop B =B". Each step names the host by its file, and ends with the file in effect.
// An apostrophe marks a host that has joined, and parentheses one that is down.
type trail struct {
	before *trail
	step   step
	had    host
	effect int8
}

func (t *trail) String() string {
	if t == nil {
		return ""
	}
	who := fmt.Sprintf("%c", 'A'+t.had.file)
	if t.had.joined {
		who += "'"
	}
	if !t.had.up {
		who = "(" + who + ")"
	}
	f := 'A' + rune(t.step.file)
	text := [...]string{fmt.Sprintf("start %s>%c", who, f), fmt.Sprintf("restore %s>%c", who, f), fmt.Sprintf("reload %s>%c", who, f),
		"stop " + who, fmt.Sprintf("join %c", f), fmt.Sprintf("apply %c", f)}[t.step.action]
	return fmt.Sprintf("%s; %s =%c", t.before, text, "-ABC"[t.effect+1])
}

// result counts histories of all lengths up to the limit.
type result struct {
	histories uint64
	counts    [failures]uint64 // of those whose last step fails a story for the first time
	shortest  [failures][]string
	// Counts of the histories in which a key has been revoked: those in which a served file has the key, and in which it then works.
	revokedServed, revokedAccepted uint64
}

// position is where a history has led.
type position struct {
	world
	stories int32
	revoked uint8 // keys as bits
}

// reached is a position, with the number of histories that lead there and one of them.
type reached struct {
	position
	histories uint64
	trail     *trail
}

// explorer follows the histories of one cluster. Those that reach the same position are followed once, and counted each.
type explorer struct {
	*result
	sim     *simulator
	oracle  *oracle
	revokes bool // the operator may revoke one served key before any step
	name    string

	next  []reached
	index map[position]int
}

// explore adds the histories of clusters with one to three founders to the result.
func (res *result) explore(r rule, c contents, revokes bool) {
	sim, o := newSimulator(r, c), &oracle{contents: c, number: map[string]int32{}, cache: map[question]answer{}}
	for founders := 1; founders <= 3; founders++ {
		x := explorer{result: res, sim: sim, oracle: o, revokes: revokes, name: fmt.Sprintf("%d founders, keys %v", founders, c)}
		x.run(founded(founders))
	}
}

func (x *explorer) run(start world) {
	first := position{world: start, stories: x.oracle.intern([]story{{deployed: 1, served: 1, due: true}})}
	x.next = []reached{{first, 1, nil}}
	for remaining := *depth; remaining > 0; remaining-- {
		level := x.next
		x.next, x.index = nil, map[position]int{}
		for _, from := range level {
			for _, s := range from.steps() {
				x.take(from, s, remaining > 1)
			}
		}
	}
}

func (x *explorer) take(from reached, s step, continues bool) {
	w, e := x.sim.after(from.world, s)
	a := x.oracle.ask(question{from.stories, e})
	if !a.possible {
		return
	}
	t := trail{from.trail, s, from.hosts[s.host], w.inEffect}
	if from.revoked == 0 {
		x.count(a, from.histories, t)
	}
	slices.SortFunc(w.hosts[:], func(a, b host) int { return b.order() - a.order() })
	for revoked := range x.revocations(from) {
		x.checkRevoked(w, revoked, from.histories)
		if continues && a.set >= 0 {
			x.add(position{w, a.set, revoked}, from.histories, t)
		}
	}
}

// revocations yields the keys that can be revoked by the time of the next step.
func (x *explorer) revocations(from reached) func(func(uint8) bool) {
	return func(yield func(uint8) bool) {
		if !yield(from.revoked) || !x.revokes || from.revoked != 0 {
			return
		}
		for _, key := range []uint8{1, 2, 4} {
			if x.oracle.keys(from.served())&key != 0 && !yield(key) {
				return
			}
		}
	}
}

func (x *explorer) checkRevoked(w world, revoked uint8, histories uint64) {
	if x.oracle.keys(w.served())&revoked != 0 {
		x.revokedServed += histories
	}
	if x.sim.acceptedKeys(w.served(), revoked)&revoked != 0 {
		x.revokedAccepted += histories
	}
}

func (x *explorer) count(a answer, histories uint64, t trail) {
	x.histories += histories
	for kind := range failures {
		if a.failures>>kind&1 == 0 {
			continue
		}
		x.counts[kind] += histories
		if list := x.shortest[kind]; len(list) < 1000 || kind == keyReturns && len(list) < 100_000 {
			x.shortest[kind] = append(list, x.name+new(t).String())
		}
	}
}

func (x *explorer) add(to position, histories uint64, t trail) {
	i, known := x.index[to]
	if !known {
		i = len(x.next)
		x.index[to] = i
		x.next = append(x.next, reached{position: to, trail: &t})
	}
	x.next[i].histories += histories
}

func (res result) String() string {
	text := fmt.Sprintf("%d histories of up to %d steps\n", res.histories, *depth)
	for kind, list := range res.shortest {
		text += fmt.Sprintf("%s: %d\n", failureNames[kind], res.counts[kind])
		slices.SortStableFunc(list, func(a, b string) int { return strings.Count(a, ";") - strings.Count(b, ";") })
		for _, history := range list[:min(len(list), *examples)] {
			text += "    " + history + "\n"
		}
	}
	return text
}

// TestAllHistories compares the rule with that of version 0.9, and checks that no history brings back a revoked secret.
// Run it with -v for the counts.
func TestAllHistories(t *testing.T) {
	t.Parallel()
	if process.Raced {
		t.Skip("the model has no goroutines")
	}
	var now, before result
	for i, c := range families {
		t.Run(fmt.Sprint("family", i), func(*testing.T) {
			now.explore(currentRule, c, true)
			before.explore(releasedRule, c, false)
		})
	}
	t.Logf("the current rule: %v\nthe rule of 0.9: %v", now, before)
	// No rule is known to be free of such returns in longer histories.
	allowed := before.counts[keyReturns] / 100
	if *depth <= 5 {
		allowed = 0
	}
	if n := now.counts[keyReturns]; n > allowed {
		t.Errorf("a removed key returns in %d histories in which that is avoidable; want at most %d", n, allowed)
	}
	if now.counts[twinKeyReturns] > before.counts[twinKeyReturns] {
		t.Errorf("a removed key returns in %d ambiguous histories; 0.9 has %d", now.counts[twinKeyReturns], before.counts[twinKeyReturns])
	}
	if now.counts[quiet] > before.counts[quiet] {
		t.Errorf("the intended file is not in effect, without a warning, in %d histories; 0.9 has %d", now.counts[quiet], before.counts[quiet])
	}
	// The rule prefers to wait when in doubt, so it may do that somewhat more often than 0.9, as long as the status reports it.
	if limit := before.counts[notInEffect] * 5 / 4; now.counts[notInEffect] > limit {
		t.Errorf("the intended file is not in effect in %d histories in which that is avoidable; want at most %d", now.counts[notInEffect], limit)
	}
	t.Logf("a served file has a revoked secret in %d histories, and it is accepted in %d", now.revokedServed, now.revokedAccepted)
	if now.revokedAccepted > 0 || now.revokedServed == 0 {
		t.Errorf("a revoked secret is accepted in %d of the %d histories that serve a file with it", now.revokedAccepted, now.revokedServed)
	}
}

// TestModelMatchesKeepers checks on random histories that the simulator does what real keepers do.
func TestModelMatchesKeepers(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		random := rand.New(rand.NewPCG(seed, 1))
		c, founders := families[random.IntN(len(families))], 1+random.IntN(3)
		sim, w := newSimulator(currentRule, c), founded(founders)
		withFounders(t, c.digest(0), ids[:founders], func(f *fleet) {
			var history *trail
			for range 9 {
				s := w.randomStep(random)
				f.take(s, c.digest(s.file))
				had := w.hosts[s.host]
				w, _ = w.after(sim, s)
				history = &trail{history, s, had, w.inEffect}
				got := f.state().Apps
				if (got == nil) != (w.inEffect < 0) || got != nil && got.Digest != c.digest(w.inEffect) {
					f.t.Fatalf("seed %d, %d founders, keys %v%s\nbut the keepers have %+v", seed, founders, c, history, got)
				}
			}
		})
	}
}

// randomStep prefers stops, which would be rare otherwise.
func (w *world) randomStep(random *rand.Rand) step {
	steps := w.steps()
	if i := random.IntN(3 * len(w.hosts)); i < len(w.hosts) && w.hosts[i].up && w.running() > 1 {
		return step{stops, int8(i), w.hosts[i].file}
	}
	return steps[random.IntN(len(steps))]
}

func (f *fleet) take(s step, keys string) {
	switch id := ids[s.host]; s.action {
	case starts, joins:
		f.start(id, keys)
	case restores:
		f.restore(id, keys)
	case reloads:
		f.reload(id, keys)
	case stops:
		f.stop(id)
	case applies:
		f.apply(keys)
	}
	f.wait()
}
