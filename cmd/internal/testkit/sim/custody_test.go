//go:build integration

package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cluster/protocol"
)

var custodySeeds = flag.Int("custody-seeds", 2, "how many seeds TestCustodyUnderFaults runs, from -first")

const (
	// custodyWait is how long a request is repeated.
	custodyWait = 90 * time.Second
	// custodyRetention is how long messages stay in memory. It outlasts a removal.
	custodyRetention = 15 * time.Second
	// custodyLength is the number of steps in a random run.
	custodyLength = 20
)

// custodyRun passes two app IDs from customer to customer. One goroutine takes one step at a time, and lets all apps publish and read
// after each. Removals continue during the next step.
type custodyRun struct {
	*accessRun
	operator *visitor
	rng      *rand.Rand

	holdings            []holding
	adopted             map[string]bool // IDs of apps that are both in the file and in the log; they stay as they are
	customers, writings int
	readings            []Reading

	founding    int   // the feature level of the version that founded the cluster
	levels      []int // by node
	backup      *custodyBackup
	restoredDir string // the data directory of node 0, if a restore has made it
	restoring   bool
	dirs        []string // to remove
}

func (r *custodyRun) chance() bool { return r.rng.IntN(2) == 0 }

// custodySteps has every step by name. It takes the ID that the step is about, if any, and reports whether the step applies.
var custodySteps = map[string]func(*custodyRun, *holding) bool{
	"create": (*custodyRun).create, "add": (*custodyRun).addToFile, "extend": (*custodyRun).extend, "drop": (*custodyRun).dropFromFile,
	"remove": (*custodyRun).remove, "reuse": (*custodyRun).reuse, "crash": (*custodyRun).crash, "replace-hosts": (*custodyRun).replaceHosts,
	"upgrade": (*custodyRun).upgrade, "upgrade-all": (*custodyRun).upgradeAll, "roll-back": (*custodyRun).rollBack, "back-up": (*custodyRun).backUp,

	"clock-ahead":  func(r *custodyRun, _ *holding) bool { return r.stepClock(2 * time.Hour) },
	"clock-behind": func(r *custodyRun, _ *holding) bool { return r.stepClock(-2 * time.Hour) },
	"restore":      func(r *custodyRun, _ *holding) bool { return r.restore(false) },
	"restore-late": func(r *custodyRun, _ *holding) bool { return r.restore(true) },
	"wait":         func(r *custodyRun, _ *holding) bool { r.awaitRemovals(); return true },
	"slow-first-node": func(r *custodyRun, _ *holding) bool {
		r.Nodes()[0].clockSkew.Store(int64(-2 * time.Hour))
		return true
	},
	"add-other": func(r *custodyRun, h *holding) bool { // another account, and the same secret
		if h.standing != unused {
			return false
		}
		r.nextCustomer(h, inFile, false, true)
		r.reload()
		return true
	},
}

// custodyDraws lists each step as often as a random run should try it.
var custodyDraws = strings.Fields(`create create create add add add add-other add-other extend drop drop drop remove remove remove remove remove
	reuse crash replace-hosts upgrade upgrade upgrade-all roll-back roll-back back-up back-up clock-ahead clock-behind restore restore-late wait`)

// step takes a step if it applies.
func (r *custodyRun) step(name string, h *holding) bool {
	if r.adopted[h.id] && slices.Contains([]string{"drop", "reuse"}, name) || !custodySteps[name](r, h) {
		return false
	}
	r.note("done: %s (%s)", name, h.id)
	r.use()
	return true
}

// runCustody calls play, and then checks that the kept apps still have their data.
func runCustody(t *testing.T, seed uint64, nodes, founding int, play func(*custodyRun)) {
	r := &custodyRun{
		accessRun: &accessRun{t: t}, rng: random(seed, 1), holdings: []holding{{id: "shop"}, {id: "blog"}}, adopted: map[string]bool{},
		founding: founding, levels: slices.Repeat([]int{founding}, nodes),
	}
	t.Cleanup(func() {
		for _, dir := range r.dirs {
			os.RemoveAll(dir)
		}
	})
	o := Options{Nodes: nodes, Partitions: 8, Clients: -1, NoHooks: true, Persist: true, Configure: r.configure, Tune: r.tune}
	h, found := inBubble(t, seed, o, func(s *Sim) (*History, []Violation) {
		r.Sim = s
		r.operator = r.newVisitor()
		r.settle()
		play(r)
		for i := range r.holdings {
			if h := &r.holdings[i]; h.standing == kept || h.standing == unowned {
				r.step("add", h)
			}
		}
		return s.rec.History(), append(CheckCustody(r.readings), s.Failures()...)
	})
	if len(found) > 0 {
		Report(t.Output(), seed, nil, h, found)
		t.Fail()
	} else if len(r.readings) == 0 {
		t.Error("no app has read anything")
	}
}

// TestCustody plays fixed sequences, which find the planted bugs every time. A step is about the first ID, unless it ends with "'".
func TestCustody(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		nodes, founding int
		steps           string
		seed            uint64
	}{
		"replaced-hosts":    {3, protocol.LevelNewest, "add drop replace-hosts add drop back-up", 0},
		"rollback":          {3, protocol.LevelOldest, "upgrade create remove roll-back add upgrade-all create' remove' wait", 0},
		"clock":             {1, protocol.LevelNewest, "clock-ahead create remove wait clock-ahead create clock-ahead clock-ahead remove create crash", 0},
		"clock-and-restart": {1, protocol.LevelNewest, "clock-ahead add clock-ahead drop clock-behind crash clock-behind add", 0},
		"restore":           {1, protocol.LevelNewest, "add-other create' back-up drop remove add-other remove' add-other' restore", 0},
		"slow-restore":      {3, protocol.LevelNewest, "create create' back-up slow-first-node restore", 0},
		"late-messages":     {1, protocol.LevelNewest, "create back-up remove create restore-late", 0},
		"unowned-messages":  {1, protocol.LevelNewest, "create' back-up create restore-late reuse", 0},
		"assigned-messages": {1, protocol.LevelNewest, "create' back-up create restore-late add", 2}, // the cluster begins at the oldest level
		"leftover":          {1, protocol.LevelNewest, "add extend drop remove add-other reuse", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runCustody(t, c.seed, c.nodes, c.founding, func(r *custodyRun) {
				for step := range strings.FieldsSeq(c.steps) {
					name := strings.TrimSuffix(step, "'")
					if !r.step(name, &r.holdings[len(step)-len(name)]) {
						r.fail("the step %s does not apply", step)
					}
				}
			})
		})
	}
}

func TestCustodyUnderFaults(t *testing.T) {
	t.Parallel()
	kinds := []struct{ nodes, founding int }{
		{1, protocol.LevelNewest}, {3, protocol.LevelOldest}, {1, protocol.LevelOldest}, {3, protocol.LevelNewest}, {1, protocol.LevelNewest}, {3, protocol.LevelOldest},
	}
	for i := range *custodySeeds {
		seed := uint64(*first + i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			kind := kinds[seed%uint64(len(kinds))]
			runCustody(t, seed, kind.nodes, kind.founding, func(r *custodyRun) {
				for taken := 0; taken < custodyLength && len(r.Failures()) == 0; {
					if r.step(custodyDraws[r.rng.IntN(len(custodyDraws))], &r.holdings[r.rng.IntN(len(r.holdings))]) {
						taken++
					}
				}
			})
		})
	}
}
