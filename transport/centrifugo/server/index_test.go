package server

import (
	"strings"
	"testing"

	"innkeeper/transport/centrifugo/settings"
)

func TestTheMostSpecificAppServesARequest(t *testing.T) {
	apps := map[string]*app{}
	for id, s := range map[string]*settings.Settings{
		"any":       {},
		"any, too":  {},
		"chat":      {PathPrefix: "/chat"},
		"chat v2":   {PathPrefix: "/chat/v2"},
		"domain":    {Hosts: []string{"*.example.com"}},
		"subdomain": {Hosts: []string{"*.eu.example.com", "other.test"}},
		"host":      {Hosts: []string{"a.eu.example.com"}, PathPrefix: "/only"},
	} {
		apps[id] = &app{Definition: Definition{ID: id}, settings: s}
	}
	var index appIndex
	index.replace(apps)
	for request, want := range map[string]string{
		"localhost /api":                                 "any /api",
		"localhost /chat":                                "chat ",
		"localhost /chatter/api":                         "any /chatter/api",
		"localhost /chat/v2/api":                         "chat v2 /api",
		"localhost /chat/v3/api":                         "chat /v3/api",
		"example.com /chat/api":                          "chat /api",
		"notexample.com /api":                            "any /api",
		"A.Example.com.:8000 /chat/api":                  "domain /chat/api",
		"b.eu.example.com /only/api":                     "subdomain /only/api",
		"a.eu.example.com /only/api":                     "host /api",
		"a.eu.example.com /api":                          "subdomain /api",
		"other.test /api":                                "subdomain /api",
		"another.test /api":                              "any /api",
		strings.Repeat("a.", 1<<15) + "example.com /api": "domain /api",
	} {
		host, path, _ := strings.Cut(request, " ")
		if a, rest := index.find(host, path); a == nil || a.ID+" "+rest != want {
			t.Errorf("%.60s: got %+v with %q, want %s", request, a, rest, want)
		}
	}
	for id := range apps {
		if id != "chat" {
			index.replace(map[string]*app{id: nil})
		}
	}
	if a, _ := index.find("localhost", "/api"); a != nil {
		t.Errorf("%s serves a path outside its prefix", a.ID)
	}
}
