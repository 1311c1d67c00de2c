package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCommandsShowWhatWasLost(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/stats") {
			io.WriteString(w, `[{"intervalId":"2026-03","lost":true}]`)
			return
		}
		io.WriteString(w, `{"statements":[{"id":"second","timezone":"UTC","revision":2,"reissued":true,"rows":[{}]},
			{"id":"first","timezone":"UTC","revision":1,"complete":true,"rows":[{}]}]}`)
	}))
	defer server.Close()
	for args, parts := range map[string][]string{
		"stats":                    {"2026-03 (lost) - -"},
		"usage --statements":       {"REVISION REISSUED COMPLETE", "2 true false", "1 false true"},
		"usage --statements --csv": {"statement,reissued,timezone", "second,true,UTC", "first,false,UTC"},
	} {
		out := succeeds(t, strings.Fields(args+" --account acme --admin "+server.URL)...)
		wantParts(t, args, strings.Join(strings.Fields(out), " "), parts...)
	}
}
