package channelname

import (
	"reflect"
	"strings"
	"testing"
)

func TestParseName(t *testing.T) {
	for _, c := range []struct {
		name              string
		want              Name
		channel, resource string
	}{
		{"foo", Name{Base: "foo"}, "foo", "foo"},
		{"a/b?c*😀 :,[x]", Name{Base: "a/b?c*😀 :,[x]"}, "a/b?c*😀 :,[x]", "a/b?c*😀 :,[x]"},
		{"]", Name{Base: "]"}, "]", "]"},
		{"\x00", Name{Base: "\x00"}, "\x00", "\x00"},
		{"[?rewind=1]foo", Name{Params: map[string]string{"rewind": "1"}, Base: "foo"}, "foo", "foo"},
		{"[?a=1&b=x%20y&a=2]foo:bar", Name{Params: map[string]string{"a": "1", "b": "x y"}, Base: "foo:bar"}, "foo:bar", "foo:bar"},
		{"[meta]channel.lifecycle", Name{Qualifier: "meta", Base: "channel.lifecycle"}, "[meta]channel.lifecycle", "[meta]channel.lifecycle"},
		{"[meta?rewind=1]stats:minute", Name{Qualifier: "meta", Params: map[string]string{"rewind": "1"}, Base: "stats:minute"}, "[meta]stats:minute", "[meta]stats:minute"},
		{"[filter=bmFtZT09YA==]foo", Name{Qualifier: "filter", Filter: "bmFtZT09YA==", Base: "foo"}, "foo", "[filter]foo"},
		{"[filter=eA==?rewind=1]foo", Name{Qualifier: "filter", Filter: "eA==", Params: map[string]string{"rewind": "1"}, Base: "foo"}, "foo", "[filter]foo"},
	} {
		got, err := Parse(c.name)
		if err != nil || !reflect.DeepEqual(got, c.want) || got.Channel() != c.channel || got.Resource() != c.resource {
			t.Errorf("Parse(%q) = %+v (channel %q, resource %q), %v", c.name, got, got.Channel(), got.Resource(), err)
		}
		if got.Meta() != (c.want.Qualifier == "meta") {
			t.Errorf("%q: Meta() = %v", c.name, got.Meta())
		}
	}
}

func TestParseNameRefuses(t *testing.T) {
	for name, text := range map[string]string{
		"":                             "empty",
		":hell":                        `begins with ':'`,
		",x":                           `begins with ','`,
		" x":                           "white space",
		"\tx":                          "white space",
		"\u00a0x":                      "white space",
		"a\nb":                         "line break",
		"a\rb":                         "line break",
		"a\vb":                         "line break",
		"a\fb":                         "line break",
		"a\u0085b":                     "line break",
		"a\u2028":                      "line break",
		"a\u2029":                      "line break",
		"\xff":                         "UTF-8",
		"[":                            "unterminated qualifier",
		"[foo":                         "unterminated qualifier",
		"[]foo":                        "empty qualifier",
		"[?]foo":                       "empty qualifier",
		"[=x]foo":                      "without a name",
		"[nope]foo":                    "unknown qualifier",
		"[*]foo":                       "unknown qualifier",
		"[Meta]foo":                    "unknown qualifier",
		"[meta=x]foo":                  "unknown qualifier",
		"[filter]foo":                  "without an expression",
		"[filter=]foo":                 "without an expression",
		"[meta]":                       "no name after",
		"[?rewind=1]":                  "no name after",
		"[?rewind=1][meta]x":           "two qualifiers",
		"[?rewind=1]:x":                `begins with ':'`,
		"[?rewind=1] x":                "white space",
		"[?a=%zz]foo":                  "query",
		"[?a=1;b=2]foo":                "query",
		strings.Repeat("x", 2049):      "longer than 2048",
		"[?" + strings.Repeat("a", 60): "unterminated qualifier",
	} {
		err := Validate(name)
		if err == nil || err.Code != 40010 || err.StatusCode != 400 || !strings.Contains(err.Message, text) {
			t.Errorf("Validate(%.40q) = %v, want code 40010 and %q", name, err, text)
		}
	}
}

func TestParseNameOfPlainNamesIsFree(t *testing.T) {
	if n := testing.AllocsPerRun(100, func() { Parse("chat:room:1") }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
