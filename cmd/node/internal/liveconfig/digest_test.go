package liveconfig

import (
	"log/slog"
	"testing"

	"innkeeper/cmd/node/config"
)

func TestDigestOfTheFileIsComputedOnce(t *testing.T) {
	first, second := []config.App{{ID: "a"}, {ID: "b"}}, []config.App{{ID: "a"}, {ID: "c"}}
	s := New(&config.Config{Apps: first}, nil, slog.New(slog.DiscardHandler))
	for _, file := range [][]config.App{first, second, nil} {
		s.SetFileApps(file)
		for _, apps := range [][]config.App{first, first[:1], second, nil} {
			if got, want := s.Digest(apps), config.AppsDigest(apps); got != want {
				t.Errorf("the digest of %v is %q with the file %v, want %q", apps, got, file, want)
			}
		}
		if allocations := testing.AllocsPerRun(1, func() { s.Digest(s.FileApps()); s.Digest(s.LastFileApps()) }); allocations > 0 {
			t.Errorf("the file %v was encoded again, with %.0f allocations", file, allocations)
		}
	}
}
