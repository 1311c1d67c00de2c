package publicguard

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/tables"
	"innkeeper/raftstore"
)

const enabledMs = 1000

// fakeLog serves one event per page.
type fakeLog struct {
	tables.Log
	discarded uint64 // number of events before the retained ones
	events    []raftstore.Event
	occupied  []raftstore.OccupiedItem
	open      []frame.Listed
	rows      map[string][]byte
	down      error
}

func (l *fakeLog) ReadIndex(context.Context) error { return l.down }

func (l *fakeLog) Row(_, key string) (tables.Row, bool) {
	return tables.Row{Value: l.rows[key]}, l.rows[key] != nil
}

func (l *fakeLog) Put(_ context.Context, p tables.Put) (uint64, error) {
	l.rows = map[string][]byte{p.Key: p.Value}
	return 1, nil
}

func (l *fakeLog) EventsOf(app string, after uint64, _ int) (floor, last uint64, events []raftstore.Event) {
	for i, e := range l.events {
		if e.Seq = l.discarded + uint64(i) + 1; e.Seq > after && e.App == app && events == nil {
			events = append(events, e)
		}
	}
	return l.discarded, l.discarded + uint64(len(l.events)), events
}

func (l *fakeLog) OccupiedPage(uint64, string, string, raftstore.Position, int) ([]raftstore.OccupiedItem, *raftstore.Position, error) {
	return l.occupied, nil, nil
}

// guard returns a Guard for the app "shop", which is enabled at run time.
func (l *fakeLog) guard() *Guard {
	g := New(Config{
		Log: l, Serving: func() bool { return true }, Now: func() time.Time { return time.UnixMilli(enabledMs) }, Logger: slog.New(slog.DiscardHandler),
		List: func(context.Context, string, frame.Position, string, int) ([]frame.Listed, *frame.Position, error) {
			return l.open, nil, nil
		},
	})
	g.Watch("shop", true, "")
	return g
}

func TestEarlierUseOfTheNamespace(t *testing.T) {
	type events = []raftstore.Event
	private, public := raftstore.Event{App: "shop", Channel: "orders"}, raftstore.Event{App: "shop", Channel: "public:a"}
	for name, c := range map[string]struct {
		log  fakeLog
		want string
	}{
		"new cluster":              {fakeLog{}, ""},
		"other namespaces":         {fakeLog{events: events{private, {App: "shop", Channel: "publications"}}}, ""},
		"another app":              {fakeLog{events: events{{App: "blog", Channel: "public:a"}}}, ""},
		"after it was enabled":     {fakeLog{events: events{{App: "shop", Channel: "public:a", TimeMs: enabledMs}}}, ""},
		"new app in an old log":    {fakeLog{discarded: 9, events: events{{App: "blog", Channel: "a"}}}, ""},
		"subscribed earlier":       {fakeLog{events: events{private, private, public}}, `"public:a"`},
		"occupied for a long time": {fakeLog{discarded: 9, occupied: []raftstore.OccupiedItem{{Name: "public:b"}}}, `"public:b"`},
		"only published to":        {fakeLog{open: []frame.Listed{{Name: "public:c"}}}, `"public:c"`},
		"old app in an old log":    {fakeLog{discarded: 9, events: events{private}}, "no longer retained"},
	} {
		got, err := c.log.guard().InUse(t.Context(), "shop")
		if err != nil || (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestTheResultSurvivesARestart(t *testing.T) {
	log := &fakeLog{down: errors.New("no quorum")}
	if _, err := log.guard().InUse(t.Context(), "shop"); !errors.Is(err, log.down) {
		t.Fatalf("without a quorum: %v", err)
	}
	log.down = nil
	if got, err := log.guard().InUse(t.Context(), "shop"); got != "" || err != nil {
		t.Fatalf("at first: %q, %v", got, err)
	}
	log.events, log.down = []raftstore.Event{{App: "shop", Channel: "public:a"}}, errors.New("no quorum")
	if got, err := log.guard().InUse(t.Context(), "shop"); got != "" || err != nil {
		t.Errorf("after Pusher clients have used the namespace: %q, %v", got, err)
	}
}
