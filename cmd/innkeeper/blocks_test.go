package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

func TestBlocksCommands(t *testing.T) {
	t.Parallel()
	const block = `{"app":"shop","id":"a/b","created":1767225600000,"expires":1767312000000}`
	requests := make(chan string, 1)
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- strings.TrimSpace(fmt.Sprintf("%s %s %s", r.Method, r.URL.EscapedPath(), body))
		w.Header().Set("Content-Type", "application/json")
		switch r.Method {
		case http.MethodGet:
			io.WriteString(w, "["+block+"]")
		case http.MethodPut:
			io.WriteString(w, block)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	defer admin.Close()
	const row = "a/b   2026-01-01T00:00:00Z  2026-01-02T00:00:00Z"
	for line, want := range map[string]struct{ request, output string }{
		"blocks create shop a/b --for 24h": {`PUT /v1/apps/shop/blocks/a%2Fb {"duration":"24h"}`, row},
		"blocks list shop":                 {"GET /v1/apps/shop/blocks", row},
		"blocks delete shop a/b":           {"DELETE /v1/apps/shop/blocks/a%2Fb", ""},
	} {
		var out strings.Builder
		w := terminal.Env{Environ: []string{"INNKEEPER_ADMIN=" + admin.URL}, Stdout: &out, Stderr: &out, Signals: make(chan os.Signal), Exit: func(int) {}}
		if code := run(strings.Fields(line), w); code != 0 || !strings.Contains(out.String(), want.output) {
			t.Fatalf("%s: exit code %d, output %q", line, code, &out)
		}
		if got := <-requests; got != want.request {
			t.Errorf("%s: sent %s, want %s", line, got, want.request)
		}
	}
}
