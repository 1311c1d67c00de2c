package apps

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/transport/auth"
)

func TestIndexDependsOnlyOnTheLatestApps(t *testing.T) {
	ids := []string{"a", "b"}
	empty := func() *Index { return newIndex(auth.NewKeys(nil), &tenancy.Records{}, slog.New(slog.DiscardHandler)) }
	describe := func(x *Index) (text string) {
		for _, id := range ids {
			text += fmt.Sprintln(x.HasApp(id), x.AccountOf(id), x.keys.Refusal(id+".a"), x.keys.Refusal(id+".b"), slices.Collect(x.Directory().AppsOf(id, "")))
		}
		return text + fmt.Sprint(len(x.claims), x.Problems())
	}
	rapid.Check(t, func(r *rapid.T) {
		updated, latest := empty(), map[string]*definition.App{}
		pick := func(what string) string { return rapid.SampledFrom(ids).Draw(r, what) }
		for range 10 {
			s := definition.Sources{ID: pick("app")}
			if rapid.Bool().Draw(r, "exists") {
				s.Row = &auth.App{
					Managed: true, AccountID: pick("account"), Disabled: rapid.Bool().Draw(r, "disabled"), Keys: []auth.AppKey{{ID: pick("key"), Capability: `{"*":["*"]}`}},
					Dialects: map[string]json.RawMessage{"pusher": []byte(`{"key":"` + pick("Pusher key") + `"}`)},
				}
			}
			latest[s.ID] = definition.Resolve(s)
			updated.publish([]*definition.App{latest[s.ID]})
			fresh := empty()
			fresh.publish(slices.Collect(maps.Values(latest)))
			if got, want := describe(updated), describe(fresh); got != want {
				r.Fatalf("after the update:\n%s\nwant:\n%s", got, want)
			}
		}
	})
}
