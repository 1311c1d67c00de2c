package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

func TestStatementsPrintProgressApartFromTheResult(t *testing.T) {
	const result = `{"statements":[{"account":"acme"}]}` + "\n"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/statements" && r.FormValue("progress") == "true" {
			for _, percent := range []int{0, 4, 35, 35, 90} {
				fmt.Fprintf(w, "{\"progress\":%d}\n", percent)
			}
		}
		fmt.Fprint(w, result)
	}))
	defer server.Close()
	command := UsageCmd{Statements: true, Month: "2026-01"}
	command.Admin, command.JSON = server.Listener.Addr().String(), true
	var stdout, stderr strings.Builder
	err := command.Run(terminal.Env{Stdout: &stdout, Stderr: &stderr})
	if err != nil || stdout.String() != result || stderr.String() != "reading usage: 0%\nreading usage: 35%\nreading usage: 90%\n" {
		t.Errorf("got the output %q and the messages %q: %v", stdout.String(), stderr.String(), err)
	}
}
