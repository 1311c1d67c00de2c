package inspect

import (
	"fmt"
	"slices"
	"testing"

	"innkeeper/cluster/protocol/protocoltest"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/control/paging"
	"innkeeper/transport/dispatch/deadletter"
)

// storeWith returns a store in which the rules a and b each have a letter in n channels, and the sorted IDs of those of a.
func storeWith(t *testing.T, n int) (store *deadletter.Store, ids []string) {
	store = deadletter.NewStore(tablestest.New(), new(protocoltest.Gate))
	for i := range n {
		for _, rule := range []string{"a", "b"} {
			serial := fmt.Sprintf("%014d-000@s", i+1)
			l := deadletter.Letter{App: "demo", Rule: rule, Channel: fmt.Sprint("room/", i), Serial: serial, Item: serial + ":0"}
			if err := store.Update(t.Context(), l); err != nil {
				t.Fatal(err)
			}
			if rule == "a" {
				ids = append(ids, l.ID())
			}
		}
	}
	slices.Sort(ids)
	return store, ids
}

func TestPagesOfLettersEqualThoseOfOtherLists(t *testing.T) {
	store, ids := storeWith(t, 20)
	for _, q := range []paging.Query{
		{Limit: 1}, {Limit: 19}, {Limit: 20}, {Limit: 21}, {Limit: 5, After: ids[4]}, {Limit: 5, After: ids[14]}, {After: ids[9]},
		{After: ids[19]}, {Search: ids[7][:1]}, {Limit: 1, Search: ids[7]},
	} {
		want, wantNext := paging.Slice(q, ids, func(id string) string { return id })
		page, next := pageOfLetters(store, "demo", "a", q)
		var got []string
		for _, l := range page {
			got = append(got, l.ID())
		}
		if !slices.Equal(got, want) || next != wantNext {
			t.Errorf("%+v: got %q and the cursor %q, want %q and %q", q, got, next, want, wantNext)
		}
	}
}

func TestFewLettersAreReadWithoutDecodingAll(t *testing.T) {
	store, ids := storeWith(t, 200)
	all := testing.AllocsPerRun(1, func() { store.OfApp("demo") })
	for name, read := range map[string]func() []deadletter.Letter{
		"a page": func() []deadletter.Letter {
			page, _ := pageOfLetters(store, "demo", "a", paging.Query{Limit: 1})
			return page
		},
		"an ID":     func() []deadletter.Letter { return ofRule(selection{ID: ids[7]}.lettersIn(store, "demo"), "a") },
		"a channel": func() []deadletter.Letter { return ofRule(selection{Channel: "room/7"}.lettersIn(store, "demo"), "a") },
	} {
		if got := read(); len(got) != 1 {
			t.Errorf("%s: got %d letters, want 1", name, len(got))
		}
		if allocations := testing.AllocsPerRun(1, func() { read() }); allocations > all/10 {
			t.Errorf("%s: %.0f allocations, and %.0f for all letters", name, allocations, all)
		}
	}
}
