package applied

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
)

// replayingLog is the log of a node that has just started. Its rows appear only after a read index has made it catch up.
type replayingLog struct {
	*tablestest.Log
	caughtUp bool
}

func (l *replayingLog) Rows(table string) ([]tables.Row, uint64) {
	if !l.caughtUp {
		return nil, 0
	}
	return l.Log.Rows(table)
}

func (l *replayingLog) ReadIndex(ctx context.Context) error {
	l.caughtUp = true
	return l.Log.ReadIndex(ctx)
}

func TestFileIsJudgedAfterTheLogIsReplayed(t *testing.T) {
	log := &replayingLog{Log: tablestest.New()}
	if _, err := log.Put(t.Context(), tables.Put{Table: Table, Key: keyFile + "a", Value: []byte("before")}); err != nil {
		t.Fatal(err)
	}
	file := File{Digest: "edited", Apps: func() (json.RawMessage, error) { return json.RawMessage(`[]`), nil }}
	k := New(Config{
		Log: log, Node: "a", Logger: slog.New(slog.DiscardHandler), File: func() File { return file },
		Members: func() []string { return []string{"a"} },
		Spread:  func(context.Context, string, uint64) error { return nil },
	})
	if err := k.takeUp(t.Context(), file, false); err != nil {
		t.Fatal(err)
	}
	if _, applied := log.Row(Table, KeyApps); !applied {
		t.Error("a file that was edited while the node was down was taken for unchanged")
	}
}
