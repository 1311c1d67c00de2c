package paging

import (
	"iter"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
)

func sourceOf(sorted []string, visited *int) Source {
	return func(after string) iter.Seq[string] {
		return func(yield func(string) bool) {
			for _, id := range sorted {
				if id > after {
					if *visited++; !yield(id) {
						return
					}
				}
			}
		}
	}
}

func self(id string) string { return id }

// The alphabet has characters on both sides of the slash.
func TestPagesHaveEveryMatchOnce(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		word := func(least, most int) (text string) {
			for range least + random.IntN(most-least+1) {
				text += string("-.ab"[random.IntN(4)])
			}
			return text
		}
		var owners, nested []string
		for range random.IntN(40) {
			owners = append(owners, word(1, 3))
		}
		slices.Sort(owners)
		owners = slices.Compact(owners)
		items := map[string][]string{}
		for _, owner := range owners {
			for _, name := range []string{"b", "a", "a-"}[:random.IntN(4)] {
				items[owner], nested = append(items[owner], owner+"/"+name), append(nested, owner+"/"+name)
			}
		}
		random.Shuffle(len(nested), func(i, j int) { nested[i], nested[j] = nested[j], nested[i] })
		visited, search := 0, word(0, 2)+[]string{"", "", "", "/", "/a"}[random.IntN(5)]
		source := sourceOf(owners, &visited)
		for _, c := range []struct {
			name string
			all  []string
			page func(Query) ([]string, string)
		}{
			{"Ordered", owners, func(q Query) ([]string, string) {
				page, next, _ := Ordered(q, source, func(id string) (string, bool, error) { return id, true, nil })
				return page, next
			}},
			{"Nested", nested, func(q Query) ([]string, string) {
				return Nested(q, source, func(owner string) []string { return items[owner] }, self)
			}},
			{"Unordered", nested, func(q Query) ([]string, string) { return Unordered(q, slices.Values(nested), self) }},
		} {
			want := slices.DeleteFunc(slices.SortedFunc(slices.Values(c.all), Compare), func(id string) bool { return !strings.HasPrefix(id, search) })
			var got []string
			for q := (Query{Limit: random.IntN(5), Search: search}); ; {
				page, next := c.page(q)
				if next != "" && len(page) != q.Limit || q.exceeded(len(page)) || len(page) == 0 && q.After != "" {
					t.Fatalf("seed %d: %s returns %q and %q for %+v", seed, c.name, page, next, q)
				}
				if got, q.After = append(got, page...), next; next == "" {
					break
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d: %s finds %q for %q, want %q", seed, c.name, got, search, want)
			}
		}
	}
}

func TestAPageVisitsOnlyItsItems(t *testing.T) {
	visited := 0
	source := sourceOf(strings.Fields("a b ca cb cc cd d e"), &visited)
	page, next, _ := Ordered(Query{Limit: 2, Search: "c"}, source, func(id string) (string, bool, error) { return id, true, nil })
	if !slices.Equal(page, []string{"ca", "cb"}) || next != "cb" || visited != 3 {
		t.Errorf("got %q and %q after %d visits", page, next, visited)
	}
}

func TestMergeHasEveryIDOnce(t *testing.T) {
	merged := Merge(sourceOf([]string{"a", "c", "e"}, new(int)), sourceOf(nil, new(int)), sourceOf([]string{"b", "c"}, new(int)), One("e"))
	for after, want := range map[string][]string{"": {"a", "b", "c", "e"}, "b": {"c", "e"}, "e": nil} {
		if got := slices.Collect(merged(after)); !slices.Equal(got, want) {
			t.Errorf("after %q: %q, want %q", after, got, want)
		}
	}
}

func TestParameters(t *testing.T) {
	for _, limit := range []string{"0", "-1", "1001", "ten"} {
		if _, err := Parse(url.Values{"limit": {limit}}); err == nil || !strings.Contains(err.Error(), "from 1 to 1000") {
			t.Errorf("limit %s: %v", limit, err)
		}
	}
	header := http.Header{}
	Link(header, url.Values{"limit": {"2"}, "after": {"a"}}, "b>,c")
	if got := header.Get("Link"); got != `<?after=b%3E%2Cc&limit=2>; rel="next"` {
		t.Errorf("the link is %s", got)
	}
}
