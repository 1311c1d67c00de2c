package definition

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/protocol/protocoltest"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth"
)

func storedKey(id, capability string) auth.AppKey {
	return auth.AppKey{ID: id, Secret: "stored", Capability: capability}
}

func storedRule(target string) []auth.Rule {
	return []auth.Rule{{ID: "r", Config: json.RawMessage(`{"id":"r","source":"channel.lifecycle","target":{` + target + `}}`)}}
}

const webhook = `"url":"http://127.0.0.1:1"`

func TestWhichRowsAreInEffect(t *testing.T) {
	for _, c := range []struct{ managed, extends, file, adopts, want bool }{
		{true, false, false, true, true}, {true, false, true, true, true}, {true, true, false, true, true},
		{true, true, false, false, false}, {true, false, true, false, false}, {true, true, true, false, true},
		{false, true, true, true, true}, {false, true, false, true, false}, {false, false, true, true, false}, {false, false, false, false, true},
	} {
		s := Sources{ID: "shop", Adopts: c.adopts, Row: &auth.App{Managed: c.managed, Extends: c.extends, Disabled: true, Keys: []auth.AppKey{{ID: "k"}}}}
		if c.file {
			s.File = &config.App{ID: "shop"}
		}
		if app := Resolve(s); (app.Key("k") != nil) != c.want || app.Exists() != (c.want || c.file) || app.Disabled != app.Exists() {
			t.Errorf("%+v: got %+v", c, app)
		}
	}
}

func TestObjectsInBothSources(t *testing.T) {
	file := &config.App{
		ID: "shop", Keys: []config.Key{{Key: "shop.k:file"}}, Namespaces: []config.Namespace{{ID: "n"}}, Rules: []config.Rule{{ID: "r"}}, Pusher: &config.Pusher{Key: "file"},
	}
	row := &auth.App{
		Extends: true, Keys: []auth.AppKey{storedKey("k", `{}`)}, Namespaces: []auth.Namespace{{ID: "n"}}, Rules: storedRule(webhook),
		Dialects: map[string]json.RawMessage{"pusher": []byte(`{"key":"stored"}`)},
	}
	for adopts, want := range map[bool][]Origin{ // the app, its dialect, key, namespace and rule
		true: {FromFile, FromFile, FromFile, FromFile, FromFile}, false: {FromFile, FromFile, FromAPI, FromFile, FromAPI},
	} {
		app := Resolve(Sources{ID: "shop", File: file, Row: row, Adopts: adopts})
		if got := app.Describe(); !slices.EqualFunc(got, want, func(l Line, o Origin) bool { return l.Origin == o }) || adopts != (len(app.Problems) == 0) {
			t.Errorf("adopts %v: got %v with the problems %v", adopts, got, app.Problems)
		}
	}
	rest, removed := Supersede(row, file)
	if len(removed) != 4 || len(rest.Keys)+len(rest.Namespaces)+len(rest.Rules)+len(rest.Dialects) > 0 || row.Keys[0].ID != "k" || len(row.Dialects) != 1 {
		t.Errorf("removed %v from %+v, leaving %+v", removed, row, rest)
	}
}

func TestUnreadableObjectsDoNotAffectOthers(t *testing.T) {
	app := Resolve(Sources{ID: "shop", Row: &auth.App{
		Keys:       []auth.AppKey{storedKey("later", `{"[later]*":["*"]}`), storedKey("web", `{"*":["*"]}`)},
		Namespaces: []auth.Namespace{{ID: "later", Config: []byte(`{"id":"later","mutable_messages":true,"later":1}`)}, {ID: "chat", MutableMessages: true}},
		Dialects:   map[string]json.RawMessage{"pusher": []byte(`{"later":1}`)},
	}})
	if keys, err := app.Credentials(); err == nil || !keys[0].Capability.Empty() || keys[1].Capability.Empty() {
		t.Errorf("the keys are %+v (%v)", keys, err)
	}
	if app.Overrides("later").MutableMessages || !app.Overrides("chat").MutableMessages || app.Dialects.Pusher != nil || len(app.Problems) != 2 {
		t.Errorf("got %+v", app)
	}
}

func TestOnlyNewProblemsAreRefused(t *testing.T) {
	for _, c := range []struct {
		target string
		field  string
	}{
		{webhook + `,"timeout":"10s"`, ""},
		{`"url":"kafka://127.0.0.1:1/t"`, ""},
		{webhook + `,"format":"ably","signing_key":"lost"`, "target.signing_key"},
	} {
		app, cluster := Resolve(Sources{ID: "shop", Row: &auth.App{Rules: storedRule(c.target)}}), protocoltest.WithOlder(protocol.LevelOldest)
		var fields []string
		for _, p := range Validate(Change{&App{}, app}, nil, cluster) {
			fields = append(fields, p.Field)
		}
		if again := Validate(Change{app, app}, nil, cluster); !slices.Equal(fields, strings.Fields(c.field)) || len(again) > 0 {
			t.Errorf("%+v: refused %q, and without a change %v", c, fields, again)
		}
	}
}

func TestCredentialsOfADisabledApp(t *testing.T) {
	row := &auth.App{Disabled: true, Keys: []auth.AppKey{storedKey("web", `{"*":["*"]}`), {ID: "old", Revoked: true}}}
	keys, err := Resolve(Sources{ID: "shop", Row: row}).Credentials()
	if err != nil || keys[0].Shut != auth.AppDisabled || !keys[0].Capability.Empty() || keys[1].Shut != auth.KeyRevoked {
		t.Errorf("the keys are %+v (%v)", keys, err)
	}
}
