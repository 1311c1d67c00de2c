package filter

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	jmespath "github.com/jmespath-community/go-jmespath"
	"pgregory.net/rapid"
)

const iceCream = `{"headers":{"flavor":"strawberry","cost":35,"temp":-3,"vegan":false,"content-type":"a/b","empty":"","deep":{"x":1}},"other":1}`

func TestFilters(t *testing.T) {
	for _, tc := range []struct {
		expression string
		want       bool
	}{
		// The examples of Ably's documentation.
		{"name == `\"ice-cream\"` && headers.flavor == `\"strawberry\"` && headers.cost < `50`", true},
		{"headers.flavor == `\"strawberry\"` || headers.flavor == `\"chocolate\"`", true},

		{"name == 'ice-cream'", true},
		{"name != 'ice-cream'", false},
		{"clientId == 'anna'", true},
		{"headers.cost > `35`", false},
		{"headers.cost >= `35`", true},
		{"headers.cost == '35'", false},
		{"headers.temp < `0`", true},
		{"headers.flavor", true},
		{"headers.empty", false},
		{"headers.missing", false},
		{"headers.missing == null", false}, // null is a field here, as in all of JMESPath
		{"headers.missing == `null`", true},
		{"!headers.missing", true},
		{"!headers.vegan", true},
		{"headers.vegan == `false`", true},
		{`headers."content-type" == 'a/b'`, true},
		{"headers.deep", false}, // headers are flat
		{"headers.flavor > `1`", false},
		{"contains(headers.flavor, 'berry')", true},
		{"contains(`[\"chocolate\",\"strawberry\"]`, headers.flavor)", true},
		{"contains(headers.missing, 'x')", false},
		{"!contains(headers.missing, 'x')", true},
		{"starts_with(name, 'ice') && ends_with(name, 'cream')", true},
		{"length(headers.flavor) == `10`", true},
		{"not_null(headers.missing, name) == 'ice-cream'", true},
		{"to_number('12') == `12` && to_string(headers.cost) == '35' && type(headers.vegan) == 'boolean'", true},
		{"abs(headers.temp) == `3` && floor(`1.5`) == `1` && ceil(`1.5`) == `2`", true},
		{"(name == 'x' || clientId == 'anna') && headers.cost == `35`", true},
	} {
		f, err := Compile(tc.expression)
		if tc.expression == "headers.missing == null" {
			if err == nil || !strings.Contains(err.Error(), "null") {
				t.Errorf("%s: %v, want an error about the field null", tc.expression, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%v", err)
			continue
		}
		if got := f.Matches(&Subject{Name: "ice-cream", ClientID: "anna", Extras: []byte(iceCream)}); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.expression, got, tc.want)
		}
	}
}

func TestFaultsAreNamed(t *testing.T) {
	for _, tc := range []struct{ expression, want string }{
		{"", "Incomplete"},
		{"name == ", "at character"},
		{"name = 'x'", ""},
		{`name == "x"`, `'x'`},
		{"data.x == 'y'", "headers.NAME"},
		{"header.x == 'y'", "headers.NAME"},
		{"headers == 'y'", "header's name"},
		{"headers.a.b == 'y'", "flat"},
		{"headers.content-type == 'y'", `headers."content-type"`},
		{"headers.*", "projections"},
		{"name | name", "pipes"},
		{"[name, name]", "selections"},
		{"join(',', `[]`)", "contains"},
		{"contains(name)", "2 arguments"},
		{"not_null()", "1 argument, not 0"},
		{"name == `{\"a\":1}`", "literal"},
		{strings.Repeat("(", 600) + "name" + strings.Repeat(")", 600) + strings.Repeat(" ", 600), "limit is 1536"},
	} {
		if _, err := Compile(tc.expression); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%q: %v, want an error with %q", tc.expression, err, tc.want)
		}
	}
}

func TestBase64(t *testing.T) {
	const text = "name == '??>>~~'" // has + and / in base64
	for _, enc := range []*base64.Encoding{base64.StdEncoding, base64.RawStdEncoding, base64.URLEncoding, base64.RawURLEncoding} {
		if f, err := Decode(enc.EncodeToString([]byte(text))); err != nil || f.String() != text {
			t.Errorf("%v %v", f, err)
		}
	}
	if _, err := Decode("*"); err == nil || !strings.Contains(err.Error(), "base64") {
		t.Errorf("got %v", err)
	}
}

// Equal expressions are evaluated once for all who have them, and forgotten with the last of these.
func TestFiltersAreShared(t *testing.T) {
	a, _ := Compile("name == 'shared'")
	b, _ := Compile("name == 'shared'")
	if a != b {
		t.Error("two filters for one expression")
	}
	runtime.KeepAlive(a)
	for range 1000 {
		runtime.GC()
		shared.Lock()
		_, there := shared.byText["name == 'shared'"]
		shared.Unlock()
		if !there {
			return
		}
		time.Sleep(time.Millisecond)
	}
	t.Error("a filter that nobody has is kept")
}

// expressions draws expressions for which JMESPath has an answer.
func expressions() *rapid.Generator[string] {
	value := rapid.SampledFrom([]string{"name", "clientId", "headers.a", "headers.b", "headers.c", "headers.d", "'x'", "`1`", "`2.5`", "`true`", "`null`", "''"})
	return rapid.Custom(func(t *rapid.T) string {
		var draw func(depth int) string
		draw = func(depth int) string {
			kind := rapid.IntRange(0, 6).Draw(t, "kind")
			if depth == 0 {
				kind = min(kind, 1)
			}
			switch kind {
			case 0:
				return value.Draw(t, "value")
			case 1:
				op := rapid.SampledFrom([]string{"==", "!=", "<", "<=", ">", ">="}).Draw(t, "op")
				return value.Draw(t, "left") + " " + op + " " + value.Draw(t, "right")
			case 2:
				return "!(" + draw(depth-1) + ")"
			case 3:
				return "type(" + value.Draw(t, "of") + ") == 'number'"
			case 4:
				return "not_null(" + value.Draw(t, "first") + ", " + value.Draw(t, "second") + ")"
			case 5:
				return "(" + draw(depth-1) + " && " + draw(depth-1) + ")"
			}
			return "(" + draw(depth-1) + " || " + draw(depth-1) + ")"
		}
		return draw(3)
	})
}

// What is evaluated here is what JMESPath's own interpreter makes of the same message.
func TestFiltersAgreeWithJMESPath(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		expression := expressions().Draw(t, "expression")
		header := rapid.SampledFrom([]any{"x", "", 1.0, 2.5, -1.0, true, false})
		headers := rapid.MapOf(rapid.SampledFrom([]string{"a", "b", "c", "d"}), header).Draw(t, "headers")
		name := rapid.SampledFrom([]string{"x", "y"}).Draw(t, "name")
		extras, _ := json.Marshal(map[string]any{"headers": headers})
		f, err := Compile(expression)
		if err != nil {
			t.Fatal(err)
		}
		want, err := jmespath.Search(expression, map[string]any{"name": name, "headers": headers})
		if err != nil {
			t.Skip(err)
		}
		if got := f.eval(&Subject{Name: name, Extras: extras}); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%s on %s: %v, want %v", expression, extras, got, want)
		}
	})
}

func FuzzFilter(f *testing.F) {
	for _, s := range []string{"name == 'a'", "headers.a < `5` || !contains(name, 'x')", "not_null(clientId, headers.\"a b\")", "[?a]", "`[1,2]`", "(", "a[", "&a", "let $a = b in c", "{a:b}"} {
		f.Add(s, iceCream)
	}
	f.Fuzz(func(t *testing.T, expression, extras string) {
		if c, err := Compile(expression); err == nil {
			c.Matches(&Subject{Name: "a", Extras: []byte(extras)})
		} else if c != nil || err.Error() == "" {
			t.Errorf("a filter with an error, or one without a text: %v", err)
		}
	})
}
