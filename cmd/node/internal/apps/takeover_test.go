package apps

import (
	"encoding/json"
	"testing"

	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
)

// A file takes over a key and a dialect section at version 5 of their row, and the next file has neither.
func TestOnlyWitnessedTakeoversDelete(t *testing.T) {
	const row = `{"keys":[{"id":"web"}],"dialects":{"pusher":{}}}`
	for name, c := range map[string]struct {
		running           bool
		version           uint64
		deleted, returned int
	}{
		"replayed":                           {false, 5, 0, 2},
		"unchanged row":                      {true, 5, 2, 0},
		"one change of the row":              {true, 6, 2, 0},
		"possibly deleted and created again": {true, 7, 1, 1},
	} {
		takeovers := NewTakeovers()
		takeovers.file, takeovers.appsVersion, takeovers.caughtUp = map[string]json.RawMessage{"demo": {}}, 5, c.running
		plan := func(version uint64, file *config.App) {
			takeovers.noted["demo"] = takeovers.plan("demo", raftstore.Row{Value: []byte(row), Version: version}, func() *config.App { return file })
		}
		plan(5, &config.App{Keys: []config.Key{{Key: "demo.web:file"}}, Pusher: &config.Pusher{}})
		plan(c.version, &config.App{})
		takeovers.pending()
		takeovers.appsVersion = c.version
		plan(c.version+1, &config.App{}) // a later change must not turn a report into a deletion
		if got := takeovers.byApp["demo"]; len(got.deleted) != c.deleted || len(got.returned) != c.returned {
			t.Errorf("%s: deletes %v and reports %v", name, got.deleted, got.returned)
		}
	}
}
