package rest

import (
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

func TestShapeOfReplies(t *testing.T) {
	const stats = `[{"intervalId":"a","channels":{"peak":5,"min":1},"n":9007199254740993},{"intervalId":"<b>","entries":{"channels.peak":2,"x":3}}]`
	for _, c := range []struct{ query, body, want string }{
		{"", stats, stats},
		{"fields=channels.peak,intervalId", stats, `[{"channels":{"peak":5},"intervalId":"a"},{"intervalId":"<b>"}]`},
		{"fields=n,channels", stats, `[{"channels":{"min":1,"peak":5},"n":9007199254740993},{}]`},
		{"fields=entries.channels.peak", stats, `[{},{"entries":{"channels.peak":2}}]`},
		{"fields=channels.peak,intervalId&flatten=true", stats, `{"0.channels.peak":5,"0.intervalId":"a","1.intervalId":"<b>"}`},
		{"select=*.channels.*", stats, `{"0.channels.min":1,"0.channels.peak":5}`},
		{"select=0.channels", stats, `{"0.channels":{"min":1,"peak":5}}`},
		{"fields=a,a-b.c,a.c,a/d", `{"a":{"b":1,"c":2},"a-b":{"b":1,"c":2},"a/d":3,"a0":4}`, `{"a":{"b":1,"c":2},"a-b":{"c":2},"a/d":3}`},
		{"fields=a.b.c,a-b,a.b.d", `{"a":{"b":{"c":1,"d":2,"e":3},"c":4}}`, `{"a":{"b":{"c":1,"d":2}}}`},
		{"fields=x", `["a","b"]`, `["a","b"]`},
		{"flatten=true", `{"a":[],"b":null}`, `{"b":null}`},
		{"flatten=true", ``, ``},
	} {
		query, err := url.ParseQuery(c.query)
		if err != nil {
			t.Fatal(err)
		}
		call := &call{r: httptest.NewRequest("GET", "/", nil), query: query, format: wire.JSON}
		if got, err := call.shaped([]byte(c.body)); string(got) != c.want || err != nil {
			t.Errorf("%s: %s, %v, want %s", c.query, got, err, c.want)
		}
		call.format = wire.MsgPack
		if got, err := call.shaped([]byte(c.body)); string(got) != c.body || err != nil {
			t.Errorf("%s: msgpack was changed", c.query)
		}
	}
}

// TestShapeStaysInProportion: neither many fields nor long keys make a reply take many times its size, or the work for it.
func TestShapeStaysInProportion(t *testing.T) {
	ask := func(param, value, body string) (string, *errcode.Error) {
		c := &call{r: httptest.NewRequest("GET", "/", nil), query: url.Values{param: {value}}, format: wire.JSON}
		out, err := c.shaped([]byte(body))
		return string(out), err
	}
	// Without an index this takes a minute.
	messages := "[" + strings.Repeat(`{"id":1,"name":2,"data":3,"serial":4,"extras":{"a":1,"b":2,"c":3,"d":4}},`, 2000) + `{"z":1}]`
	began := time.Now()
	if out, err := ask("fields", strings.Repeat("y,", 30000)+"z", messages); !strings.HasSuffix(out, `{},{"z":1}]`) || err != nil {
		t.Errorf("fields: %.100s, %v", out, err)
	}
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("many fields took %v", took)
	}
	long := `{"` + strings.Repeat("k", 30000) + `":{"a":1`
	for i := range 3000 {
		long += `,"` + strconv.Itoa(i) + `":1`
	}
	long += "}}"
	for param, value := range map[string]string{"flatten": "true", "select": "*.*"} {
		if out, err := ask(param, value, long); err == nil {
			t.Errorf("%s made %d bytes of %d", param, len(out), len(long))
		}
	}
}
