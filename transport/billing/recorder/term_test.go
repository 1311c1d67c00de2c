package recorder

import (
	"testing"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/meter"
)

// oneApp describes a single app, and nothing else.
type oneApp struct {
	attribution.Source
	entry attribution.Entry
}

func (s *oneApp) Observe(subject attribution.Subject) (attribution.Entry, bool) {
	return s.entry, subject.Kind == attribution.App
}

// A new leader may take its first sample after an app was both created and deleted.
func TestUnrecordedAppIsNotBilledToItsPredecessor(t *testing.T) {
	log := tablestest.New()
	row := tables.Put{Table: attribution.Table, Key: "app shop 00000000", Value: []byte(`{"incarnation":1,"account":{"id":"old","incarnation":1},"ended":true}`)}
	if _, err := log.Put(t.Context(), row); err != nil {
		t.Fatal(err)
	}
	source := &oneApp{}
	r := &Recorder{c: Config{Attributions: &attribution.Writer{Book: attribution.NewBook(log), Source: source}}}
	r.Archive = &meter.Archive{Incarnations: meter.Incarnations{App: func(string) int { return 2 }}}
	r.c.Attributions.Book.Sync()
	for _, want := range []meter.Assignment{
		{Incarnation: 1, Account: meter.Account{ID: "old", Incarnation: 1}, Ended: true},
		{Incarnation: 2, Account: meter.Account{ID: "new", Incarnation: 1}},
		{Incarnation: 2, Account: meter.Account{ID: "new", Incarnation: 1}, Ended: true},
	} {
		source.entry = attribution.Entry{Incarnation: want.Incarnation, Account: want.Account, Ended: want.Ended}
		if got, ok := r.assignment("shop"); !ok || got != want {
			t.Errorf("got %+v (%v), want %+v", got, ok, want)
		}
	}
}
