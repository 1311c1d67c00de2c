package applied

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"

	"innkeeper/cluster/tables/tablestest"
)

func TestLateWriteDoesNotShortenTheHistory(t *testing.T) {
	log := tablestest.New()
	k := New(Config{
		Log: log, Node: "a", Logger: slog.New(slog.DiscardHandler), File: func() File { return File{} },
		Spread: func(context.Context, string, uint64) error { return nil },
	})
	apply := func(digest string) (recordAgain func() error) {
		before, _ := k.State()
		before.history = nil // as if it had been read before the previous revision was recorded
		apps := Apps{Digest: digest, Apps: json.RawMessage(`[{"id":"` + digest + `"}]`)}
		if err := k.write(t.Context(), before, apps); err != nil {
			t.Fatal(err)
		}
		row, _ := log.Row(Table, KeyApps)
		return func() error { return k.record(t.Context(), before, apps, row.Value) }
	}
	late := apply("first")
	apply("second")
	err := late()
	state, _ := k.State()
	if last := state.history[len(state.history)-1]; err != nil || last.Digest != "second" || last.unrecorded || !state.history.has("first") {
		t.Errorf("the history is %+v, %v", state.history, err)
	}
}
