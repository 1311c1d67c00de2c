package limits

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// A Tally must name each limit when its usage reaches the threshold, however usage, limits and accounts change, and no limit below that.
func TestTallyNamesEveryLimitThatBecomesNear(t *testing.T) {
	apps, accounts := []string{"a", "b", "c", "d"}, []string{"x", "y"}
	names := []Name{Channels, Connections}
	scopes := []Scope{AppScope("a"), AppScope("b"), AccountScope("x"), AccountScope("y")}
	value := func(u [2]int64, n Name) int64 { return u[slices.Index(names, n)] }
	rapid.Check(t, func(t *rapid.T) {
		accountOf := map[string]string{"a": "x", "b": "x", "c": "x", "d": "y"}
		limiters := NewLimiters()
		limiters.Set(Config{Account: func(app string) string { return accountOf[app] }})
		tally := NewTally(limiters, value, names...)
		usage, named := map[string][2]int64{}, map[Key]bool{}
		app, amount := rapid.SampledFrom(apps), rapid.Int64Range(0, 6)
		for range 40 {
			usage = maps.Clone(usage)
			for range rapid.IntRange(0, 3).Draw(t, "changes") {
				switch app := app.Draw(t, "app"); rapid.SampledFrom([]string{"use", "use", "use", "leave", "limit", "move"}).Draw(t, "change") {
				case "use":
					usage[app] = [2]int64{amount.Draw(t, "channels"), amount.Draw(t, "connections")}
				case "leave":
					delete(usage, app)
				case "limit":
					var set Set
					set[Channels].Soft, set[Connections].Soft = amount.Draw(t, "soft"), amount.Draw(t, "soft")
					limiters.Update(1, map[Scope]Set{rapid.SampledFrom(scopes).Draw(t, "scope"): set})
				case "move":
					accountOf[app] = rapid.SampledFrom(accounts).Draw(t, "account")
					limiters.AccountChanged(app)
				}
			}
			near := tally.Update(usage)
			for _, scope := range scopes {
				for _, n := range names {
					k, sum := Key{scope, n}, int64(0)
					for app, u := range usage {
						if scope == AppScope(app) || scope == AccountScope(accountOf[app]) {
							sum += value(u, n)
						}
					}
					threshold := limiters.Limit(k).Near()
					want := threshold > 0 && sum >= threshold
					if named[k] = slices.Contains(near, k) || named[k] && want; named[k] != want {
						t.Fatalf("%v is at %d of %d, and named: %v", k, sum, threshold, named[k])
					}
				}
			}
			if again := tally.Update(usage); len(again) > 0 {
				t.Fatalf("%v are named again although nothing has changed", again)
			}
		}
	})
}
