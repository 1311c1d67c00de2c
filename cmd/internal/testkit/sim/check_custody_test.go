package sim

import (
	"slices"
	"testing"
)

func TestCheckCustody(t *testing.T) {
	first, second, foreign := Writing{2, 1}, Writing{2, 2}, Writing{1, 1}
	for name, c := range map[string]struct {
		found []Writing
		want  []string
	}{
		"everything":                     {[]Writing{first}, nil},
		"also an unacknowledged one":     {[]Writing{second, first}, nil},
		"a loss":                         {[]Writing{second}, []string{"G10"}},
		"a leak":                         {[]Writing{first, foreign}, []string{"G14"}},
		"another's with the same number": {[]Writing{foreign}, []string{"G10", "G14"}},
	} {
		reading := Reading{App: "shop", Customer: 2, Owed: []Writing{first}, Found: c.found}
		var got []string
		for _, v := range CheckCustody([]Reading{reading, reading}) {
			got = append(got, v.Promise)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: violations of %q, want %q", name, got, c.want)
		}
	}
}
