package target

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestTemplate(t *testing.T) {
	r := &Record{Channel: "a", Type: "message", Message: Message{
		ID: "m1", Name: "x.y", ClientID: "ada", Extras: []byte(`{"headers":{"team":"red","n":7}}`),
	}}
	for text, want := range map[string]string{
		"fixed":                                "fixed",
		"#{event.type}.#{ channelName }":       "message.a",
		"#{message.name}/#{message.id}":        "x%2Ey/m1",
		"#{message.clientId}#":                 "ada#",
		"#{message.extras.headers['team']}":    "red",
		`#{message.extras.headers["n"]}`:       "7",
		"#{message.extras.headers['absent']}":  "%",
		"#{channelName | hash}":                "e40c292c", // the published FNV-1a value of "a"
		"#{channelName | hash(10)}":            "3826002220",
		"#{channelName | moduloHash(100, 10)}": "20",
		"#{(channelName) | moduloHash(16)}":    "c",

		"#{(channelName, message.name) | moduloHash(1)}": "0",
	} {
		template, err := ParseTemplate(text)
		if got := template.Expand(r, Token); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"#{", "#{}", "#{channel}", "#{(channelName, message.id)}", "#{channelName | md5}", "#{channelName | hash(1)}", "#{channelName | moduloHash(0)}"} {
		if _, err := ParseTemplate(text); err == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}

func FuzzTemplate(f *testing.F) {
	f.Add("a.#{(channelName, message.extras.headers['x']) | moduloHash(8, 10)}", "a.b *", []byte(`{"headers":{"x":1}}`))
	f.Fuzz(func(t *testing.T, text, channel string, extras []byte) {
		if template, err := ParseTemplate(text); err == nil {
			template.Expand(&Record{Channel: channel, Message: Message{Extras: extras}}, Token)
		}
		token := Token(channel)
		if token == "" || len(token) > maxTokenBytes || strings.ContainsAny(token, ".*># \t\r\n\x00") {
			t.Fatalf("%q is not a single token", token)
		}
		if back, err := url.PathUnescape(token); channel != "" && !strings.HasPrefix(token, "%%") && (err != nil || back != channel) {
			t.Fatalf("%q decodes to %q, want %q", token, back, channel)
		}
	})
}

func TestParseEndpoint(t *testing.T) {
	var p Problems
	e, _ := ParseEndpoint("AMQP://us%40er:p%2Fw@a,b:1,[::1],[::1]:2/%2Fv", &Settings{Username: "other"}, "5672", "", &p)
	want := []string{"a:5672", "b:1", "[::1]:5672", "[::1]:2"}
	if len(p) > 0 || e.Scheme != "amqp" || e.User != "us@er" || e.Password != "p/w" || e.Path != "/v" || !reflect.DeepEqual(e.Servers, want) {
		t.Errorf("got %+v, %v", e, p)
	}
}

func FuzzURL(f *testing.F) {
	f.Add("postgres://user:p%40ss@a:1,b/db?sslmode=disable")
	f.Add("amqp://:x@y@host")
	f.Fuzz(func(t *testing.T, text string) {
		want, err := ParseURL(text)
		if err != nil {
			return
		}
		want.Servers("1")
		rest, password := CutPassword(text)
		got, err := ParseURL(rest)
		if err != nil || got.Password != "" {
			t.Fatalf("%q has a password or is invalid: %v", rest, err)
		}
		if got.Password = password; !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	})
}

func TestRoundsHaveOneRecordPerChannel(t *testing.T) {
	var got []string
	for _, round := range Rounds([]Record{{Channel: "a", ID: "1"}, {Channel: "a", ID: "2"}, {Channel: "b", ID: "3"}, {Channel: "a", ID: "4"}, {Channel: "b", ID: "5"}}) {
		ids := ""
		for _, r := range round {
			ids += r.ID
		}
		got = append(got, ids)
	}
	if want := []string{"13", "25", "4"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRequestHidesSecrets(t *testing.T) {
	c := Config{
		URL: "nats://u:SECRET1@h/s", Timeout: time.Hour, Headers: map[string]string{"Authorization": "Bearer SECRET-2"},
		Settings: Settings{Password: "SECRET3", AWS: AWS{SecretAccessKey: "SECRET4", SessionToken: "SECRET5"}, NATS: NATS{Token: "SECRET6", Credentials: "SECRET7"}},
	}
	err := c.Request(t.Context(), func(context.Context) error {
		return Rejection(Setup, "403", nil, errors.New("denied:\n"+c.URL+" SECRET1 SECRET-2 SECRET3 SECRET4 SECRET5 SECRET6 SECRET7"))
	})
	if ClassOf(err) != Setup || !strings.HasPrefix(err.Error(), "denied: nats://u:xxxxx@h/s") || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("got %v", err)
	}
}

func TestRecordJSON(t *testing.T) {
	for body, want := range map[string]string{`{"a":1}`: `{"a":1}`, "text": `"text"`, "": `""`, "\xff": `"/w=="`} {
		if got := (&Record{Body: []byte(body)}).JSON(); string(got) != want {
			t.Errorf("%q became %s, want %s", body, got, want)
		}
	}
}

func TestCloudEvent(t *testing.T) {
	decode := func(r Record) (event map[string]any) {
		if err := json.Unmarshal(AppendCloudEvent(nil, "shop", "state", &r), &event); err != nil {
			t.Fatal(err)
		}
		return event
	}
	got := decode(Record{ID: "c-7", Channel: `a"b`, Source: "channel.state", Type: "occupied", Seq: 7, TimeMs: 1767225600001, Body: []byte(`{"n":1}`)})
	want := map[string]any{
		"specversion": "1.0", "id": "c-7", "source": "/apps/shop/rules/state", "type": "innkeeper.channel.state.occupied", "subject": `a"b`,
		"time": "2026-01-01T00:00:00.001Z", "sequence": "00000000000000000007", "datacontenttype": "application/json", "data": map[string]any{"n": 1.0},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if decode(Record{ID: "1", Channel: "a", Body: []byte("1")})["id"] == decode(Record{ID: "1", Channel: "b", Body: []byte("1")})["id"] {
		t.Error("events of two channels have the same ID")
	}
}

func TestIDHeaderIdentifiesTheEvent(t *testing.T) {
	idOf := func(c Config, r Record) string { return c.HeadersOf(&r)[HeaderID] }
	rule := Config{App: "demo", Rule: "state"}
	first := idOf(rule, Record{Channel: "a", ID: "7f3a91c2-1", Body: []byte("first")})

	edited := Config{App: "demo", Rule: "state", Headers: map[string]string{"Innkeeper-Id": "fixed"}}
	if again := idOf(edited, Record{Channel: "a", ID: "7f3a91c2-1", Body: []byte("again")}); again != first {
		t.Errorf("the event had the ID %q, and is repeated with %q", first, again)
	}
	if next := idOf(rule, Record{Channel: "a", ID: "7f3a91c2-2"}); next == first {
		t.Errorf("two events have the ID %q", first)
	}
}
