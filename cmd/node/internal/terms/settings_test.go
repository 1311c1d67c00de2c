package terms

import (
	"testing"

	"innkeeper/channel"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
)

// A namespace's value counts as set even if it equals the node's default.
func TestNamespaceRepeatsTheDefaults(t *testing.T) {
	cfg := config.Default()
	members, delay := cfg.Channels.PresenceMembers, cfg.StateEvents.VacatedDelay
	cfg.Apps = []config.App{{ID: "demo", Namespaces: []config.Namespace{{ID: "set", PresenceMembers: &members, VacatedDelay: &delay}, {ID: "unset"}}}}
	for _, c := range []struct {
		channel              string
		limit, members       int
		membersSet, delaySet bool
	}{
		{"set:a", 0, members, true, true},
		{"set:a", members + 1, members, true, true},
		{"set:a", members - 1, members - 1, true, true},
		{"unset:a", 0, members, false, false},
		{"unset:a", members, members, true, false},
		{"unset:a", members + 1, members + 1, true, false},
	} {
		s := Settings(cfg, func(string) *definition.App { return definition.Resolve(definition.Sources{File: &cfg.Apps[0]}) },
			func(string, string) channel.RuleSources { return 0 }, func(string) (int, int) { return c.limit, 0 }, func(string) bool { return false })("demo", c.channel)
		if s.MembersMax != c.members || s.MembersMaxSet != c.membersSet || s.VacateDelaySet != c.delaySet {
			t.Errorf("%+v: got %+v", c, s)
		}
	}
}

func TestChatRoomsAreMutableAndNotConflated(t *testing.T) {
	app := config.App{ID: "demo", Namespaces: []config.Namespace{{ID: "prices", ConflationEnabled: true}}}
	settings := Settings(config.Default(), func(string) *definition.App { return definition.Resolve(definition.Sources{File: &app}) },
		func(string, string) channel.RuleSources { return 0 }, func(string) (int, int) { return 0, 0 }, func(string) bool { return false })
	for name, isRoom := range map[string]bool{"prices:a": false, "prices:a::$chat": true, "lobby::$chat": true} {
		s := settings("demo", name)
		if conflated := s.Conflation.Interval > 0; s.Mutable != isRoom || conflated == isRoom {
			t.Errorf("%s: mutable %t, conflated %t", name, s.Mutable, conflated)
		}
	}
}
