package leadership

import "testing"

func TestStallPolicy(t *testing.T) {
	const never, grace = 0, 2 // the first check notes the progress, and the second sends the first pings
	for name, tc := range map[string]struct {
		change func(s *leaderSample, check uint64)
		want   uint64
	}{
		"nothing moves":          {func(*leaderSample, uint64) {}, grace + stalledAfter},
		"idle":                   {func(s *leaderSample, _ uint64) { s.waiting = false }, never},
		"slow commits":           {func(s *leaderSample, n uint64) { s.progress.applied = n / 4 }, never},
		"a follower catches up":  {func(s *leaderSample, n uint64) { s.answered["a"] = n / 3 }, never},
		"a follower goes around": {func(s *leaderSample, n uint64) { s.answered["a"] = 5 + n%2 }, grace + stalledAfter},
		"only a minority grows":  {func(s *leaderSample, n uint64) { s.lastIndex, s.answered["a"] = 1000+n, 1000+n }, grace + stalledAfter},
		"no quorum responds":     {func(s *leaderSample, _ uint64) { s.answered = nil }, never},
		"the others need it":     {func(s *leaderSample, _ uint64) { delete(s.answered, "b") }, grace + stalledAfterOutage},
		"its disk is busy":       {func(s *leaderSample, _ uint64) { s.writing = true }, never},
		"a long batch":           {func(s *leaderSample, _ uint64) { s.applying = true }, grace + stalledAfterIfApplying},
	} {
		var policy stallPolicy
		var got uint64
		for check := uint64(1); check < 100 && got == never; check++ {
			sample := leaderSample{lastIndex: 1000, waiting: true, voters: 3, answered: map[string]uint64{"a": 1, "b": 1}}
			tc.change(&sample, check)
			_, stalled := policy.observe(sample)
			if stalled {
				got = check
			}
		}
		if got != tc.want {
			t.Errorf("%s: stalled at check %d, want %d", name, got, tc.want)
		}
	}
}
