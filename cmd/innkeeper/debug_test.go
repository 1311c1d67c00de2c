package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

func TestDebugPrintsTheFeedAndReconnects(t *testing.T) {
	t.Parallel()
	var streams atomic.Int32
	admin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/apps":
			io.WriteString(w, `[{"id":"shop"}]`)
		case r.URL.RawQuery != "app=shop&channel=a%26b&type=refusal%2Cpublish":
			t.Errorf("unexpected request %s", r.URL)
		case streams.Add(1) == 1:
			io.WriteString(w, `{"nodes":2,"skipped":7,"missing":[{"node":"n3","reason":"it is old"}],"entries":[
				{"type":"publish","protocol":"ably","channel":"a\u001b[2J","data":"{\"a\":1}","data_bytes":7},
				{"type":"subscribe","protocol":"pusher","channel":"private-a","failed":true,"cause":"invalid signature","remedy":"check the secret"}]}`)
		default:
			http.Error(w, `{"error":{"message":"the token was removed"}}`, http.StatusUnauthorized)
		}
	}))
	defer admin.Close()
	var out, notes strings.Builder
	w := terminal.Env{Environ: []string{"INNKEEPER_ADMIN=" + admin.URL}, Stdout: &out, Stderr: &notes, Signals: make(chan os.Signal), Exit: func(int) {}}
	if code := run([]string{"debug", "--channel", "a&b", "--type", "refusal,publish"}, w); code != terminal.ExitRefused {
		t.Errorf("exit code %d, want %d", code, terminal.ExitRefused)
	}
	for text, parts := range map[string][]string{
		out.String():   {`"a\x1b[2J"  data={"a":1}` + "\n", "subscribe FAILED", "cause:  invalid signature\n", "remedy: check the secret\n"},
		notes.String(): {"Watching app shop on 2 nodes", "node n3 is not included: it is old", "7 skipped", "reconnecting", "the token was removed"},
	} {
		for _, part := range parts {
			if !strings.Contains(text, part) {
				t.Errorf("no %q in %q", part, text)
			}
		}
	}
	if code := run([]string{"debug", "--type", "errors"}, w); code != terminal.ExitUsage {
		t.Errorf("an unknown type gives exit code %d, want %d", code, terminal.ExitUsage)
	}
}
