package config

import (
	"strings"
	"testing"
)

func TestPrivateTargetsOfCustomersAreReported(t *testing.T) {
	app := func(id, url string) string {
		return "- {id: " + id + ", account: " + id + ", keys: [{key: " + id + ".k:s}], rules: [{id: r, source: channel.state, target: {url: '" + url + "'}}]}\n"
	}
	prod, staging := "apps:\n"+app("prod", "http://localhost:3000/"), app("staging", "https://example.com/")
	for text, want := range map[string]bool{
		prod:           false,
		prod + staging: true,
		prod + staging + "admin: {own_accounts: [prod]}":          false,
		prod + staging + "outbound: {allow_private: [127.0.0.1]}": false,
		prod + "admin: {own_accounts: [other]}":                   true,
	} {
		_, warnings, err := LoadWarned(write(t, text), nil, nil)
		reported := false
		for _, w := range warnings {
			reported = reported || w.Key == "apps[0].rules[0].target.url" && strings.Contains(w.String(), "admin.own_accounts")
		}
		if err != nil || reported != want {
			t.Errorf("%s: got %v, %v", text, warnings, err)
		}
	}
}
