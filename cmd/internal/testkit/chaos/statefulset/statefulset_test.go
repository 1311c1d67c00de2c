package statefulset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// parse reads pods: "0 1! 2x 3'" are a ready one, one that is not ready, one that terminates and one of the next revision.
func parse(text string) (pods []Pod) {
	for word := range strings.FieldsSeq(text) {
		p := Pod{Ordinal: int(word[0] - '0'), Ready: true}
		for _, mark := range word[1:] {
			switch mark {
			case '!':
				p.Ready = false
			case 'x':
				p.Terminating = true
			case '\'':
				p.Revision++
			}
		}
		pods = append(pods, p)
	}
	return pods
}

// format writes actions: "+0 +1' -2" creates a pod, creates one of the next revision and deletes one.
func format(actions []Action) string {
	var words []string
	for _, a := range actions {
		sign := "+"
		if a.Delete {
			sign = "-"
		}
		words = append(words, fmt.Sprint(sign, a.Ordinal)+strings.Repeat("'", a.Revision))
	}
	return strings.Join(words, " ")
}

func TestNext(t *testing.T) {
	for _, c := range []struct {
		name              string
		set               Set
		pods              string
		ordered, parallel string
	}{
		{"start", Set{Replicas: 3}, "", "+0", "+0 +1 +2"},
		{"the first is not ready", Set{Replicas: 3}, "0!", "", "+1 +2"},
		{"the first is ready", Set{Replicas: 3}, "0", "+1", "+1 +2"},
		{"settled", Set{Replicas: 3}, "0 1 2", "", ""},
		{"scaled up", Set{Replicas: 5}, "0 1 2", "+3", "+3 +4"},
		{"scaled down", Set{Replicas: 3}, "0 1 2 3 4", "-4", "-4 -3"},
		{"the highest still terminates", Set{Replicas: 3}, "0 1 2 3 4x", "", "-3"},
		{"scaled down to one", Set{Replicas: 1}, "0 1 2", "-2", "-2 -1"},
		{"scaled down while one that stays is not ready", Set{Replicas: 3}, "0 1! 2 3 4", "", "-4 -3"},
		{"scaled down while one that goes is not ready", Set{Replicas: 3}, "0 1 2 3 4!", "-4", "-4 -3"},
		{"scaled down while both that go are not ready", Set{Replicas: 3}, "0 1 2 3! 4!", "", "-4 -3"},
		{"all lost", Set{Replicas: 3}, "0x 1x 2x", "", ""},
		{"one lost", Set{Replicas: 3}, "0 2", "+1", "+1"},
		{"two lost, the first one is back", Set{Replicas: 3}, "0!", "", "+1 +2"},
		{"update", Set{Replicas: 3, Revision: 1}, "0 1 2", "-2", "-2"},
		{"update, the last one terminates", Set{Replicas: 3, Revision: 1}, "0 1 2x", "", ""},
		{"update, the last one is gone", Set{Replicas: 3, Revision: 1}, "0 1", "+2'", "+2'"},
		{"update, the last one is not ready", Set{Replicas: 3, Revision: 1}, "0 1 2!'", "", ""},
		{"update, the last one is ready", Set{Replicas: 3, Revision: 1}, "0 1 2'", "-1", "-1"},
		{"updated", Set{Replicas: 3, Revision: 1}, "0' 1' 2'", "", ""},
		{"partition", Set{Replicas: 3, Revision: 1, Partition: 2}, "0 1 2'", "", ""},
		{"one below the partition is lost", Set{Replicas: 3, Revision: 1, Partition: 2}, "0 2'", "+1", "+1"},
	} {
		for _, parallel := range []bool{false, true} {
			want := c.ordered
			if parallel {
				want = c.parallel
			}
			c.set.Parallel = parallel
			if got := format(c.set.Next(parse(c.pods))); got != want {
				t.Errorf("%s (parallel: %v): %q, want %q", c.name, parallel, got, want)
			}
		}
	}
}

// Whatever order pods become ready and end in, the set settles, and neither an update nor OrderedReady takes a pod while another
// is missing.
func TestSettles(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		s := Set{Replicas: 1 + rng.IntN(5), Parallel: rng.IntN(2) == 0}
		var pods []Pod
		for change := range 4 {
			for steps := 0; !s.IsSettled(pods); steps++ {
				if steps > 500 {
					t.Fatalf("seed %d: %+v does not settle: %+v", seed, s, pods)
				}
				for _, a := range s.Next(pods) {
					if !a.Delete {
						pods = append(pods, Pod{Ordinal: a.Ordinal, Revision: a.Revision})
						continue
					}
					i := slices.IndexFunc(pods, func(p Pod) bool { return p.Ordinal == a.Ordinal })
					missing := slices.ContainsFunc(pods, func(p Pod) bool { return p.Ordinal < s.Replicas && p.Ordinal != a.Ordinal && !p.isAvailable() })
					if missing && (!s.Parallel || a.Ordinal < s.Replicas) {
						t.Fatalf("seed %d: %+v deletes %d while another is missing: %+v", seed, s, a.Ordinal, pods)
					}
					pods[i].Terminating = true
				}
				i := rng.IntN(len(pods))
				if pods[i].Terminating {
					pods = slices.Delete(pods, i, i+1)
				} else {
					pods[i].Ready = true
				}
			}
			if change%2 == 0 {
				s.Revision++
			} else {
				s.Replicas = 1 + rng.IntN(5)
			}
		}
	}
}

func TestMayEvict(t *testing.T) {
	for _, c := range []struct {
		pods    string
		ordinal int
		want    bool
	}{
		{"0 1 2", 1, true},
		{"0 1 2!", 1, false},
		{"0 1 2!", 2, true},
		{"0 1 2x", 1, false},
		{"0 1", 1, false},
		{"0 1! 2!", 2, false},
	} {
		if got := (Set{Replicas: 3}).MayEvict(parse(c.pods), c.ordinal, 1); got != c.want {
			t.Errorf("of %q %d may be evicted: %v", c.pods, c.ordinal, got)
		}
	}
}

func TestProbe(t *testing.T) {
	for _, c := range []struct {
		begins  bool
		results string
		want    string
	}{
		{false, "..+..+...+", "..++++++.+"},
		{true, "..+...", "+++++."},
	} {
		p, got := Probe{OK: c.begins}, ""
		for _, r := range c.results {
			got += map[bool]string{true: "+", false: "."}[p.Report(r == '+')]
		}
		if got != c.want {
			t.Errorf("%s gives %s, want %s", c.results, got, c.want)
		}
	}
}

func TestRestartDelay(t *testing.T) {
	for n, want := range map[int]time.Duration{1: 0, 2: 10 * time.Second, 3: 20 * time.Second, 7: 5 * time.Minute, 40: 5 * time.Minute} {
		if got := RestartDelay(n); got != want {
			t.Errorf("end %d: %v, want %v", n, got, want)
		}
	}
}
