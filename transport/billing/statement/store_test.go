package statement

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/recorder"
	"innkeeper/transport/billing/usage"
)

func withApps(n int) *stored {
	s, rng := new(stored), rand.New(rand.NewPCG(uint64(n), 0))
	for range n {
		s.Rows = append(s.Rows, usage.Row{App: fmt.Sprint(rng.Uint64()), Messages: usage.Traffic{Total: rng.Uint64()}})
	}
	return s
}

func TestLargeStatementIsCommittedWhollyAndOnce(t *testing.T) {
	log, r := tablestest.New(), ref{meter.Account{ID: "acme", Incarnation: 1}, 100 * dayMs, 1}
	s := store{&usage.Service{Log: log, Archive: recorder.New(recorder.Config{Log: log}).Archive, Retention: meter.DefaultRetention}}
	heads := func() []head {
		list, err := s.heads(t.Context(), []meter.Account{r.account}, instant(r.endMs))
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	log.Fail = func(table, _ string) error {
		if log.TableVersion(table) == 2 {
			return errDeposed
		}
		return nil
	}
	if err := s.write(t.Context(), r, withApps(1000)); err == nil || len(heads()) > 0 {
		t.Fatalf("an interrupted write returned %v, and left %d statements", err, len(heads()))
	}
	log.Fail = nil
	want := withApps(1001)
	if first, second := s.write(t.Context(), r, want), s.write(t.Context(), r, withApps(1002)); first != nil || second != tables.ErrExists {
		t.Fatalf("two leaders' writes returned %v and %v", first, second)
	}
	if got, err := s.read(t.Context(), heads()[0]); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the statement differs from the first one that was committed: %v", err)
	}
	if _, err := heads()[0].decode(nil); err != errLost {
		t.Errorf("decoding a statement without its parts returned %v", err)
	}
}

func FuzzStatement(f *testing.F) {
	f.Add(encode(ref{}, withApps(2))[0].Value)
	f.Fuzz(func(t *testing.T, value []byte) {
		if s, err := (head{value: value}).decode(nil); err == nil && len(s.Rows) == 0 {
			t.Fatal("a statement has no row for its account")
		}
	})
}
