package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestNodeThatHangs: a command ends, or tries again, when a node keeps its connection and says nothing more.
func TestNodeThatHangs(t *testing.T) {
	for _, d := range []*time.Duration{&apiclient.RequestTimeout, &apiclient.BackupSilence, &apiclient.EventsSilence} {
		was := *d
		*d = 50 * time.Millisecond
		t.Cleanup(func() { *d = was })
	}
	for name, c := range map[string]struct {
		args   []string
		begins string // what the node says before it hangs; "" for nothing
	}{
		"stats":                 {[]string{"stats"}, ""},
		"backup":                {[]string{"backup", filepath.Join(t.TempDir(), "backup")}, ""},
		"backup that has begun": {[]string{"backup", filepath.Join(t.TempDir(), "backup")}, "innkeeper backup 1\n"},
		"stream of events":      {[]string{"events", "tail", "--after", "0"}, "retry: 1000\n\n"},
	} {
		var asked atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if asked.Add(1) > 1 { // a stream that is tried again
				w.WriteHeader(http.StatusForbidden)
				return
			}
			if c.begins != "" {
				fmt.Fprint(w, c.begins)
				http.NewResponseController(w).Flush()
			}
			<-r.Context().Done()
		}))
		flag := []string{"--url", server.URL, "--key", "demo.root:secret"}
		if c.args[0] == "backup" {
			flag = []string{"--admin", server.URL}
		}
		code, _, errs := command(append(c.args, flag...)...)
		if code != terminal.ExitRefused || !strings.Contains(errs, "no answer in time") {
			t.Errorf("%s: code %d, %s", name, code, errs)
		}
		server.Close()
	}
}
