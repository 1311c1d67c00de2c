package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestTokenOfAFile: commands take the token from a file, as nodes take theirs.
func TestTokenOfAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte(adminToken+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	node := serveOn(t, "127.0.0.1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"removed":%q}`, r.Header.Get("Authorization"))
	}))
	remove := []string{"cluster", "remove", "n3", "--admin", node.URL}
	if code, said := asOperator("INNKEEPER_ADMIN_TOKEN_FILE="+path, remove...); code != terminal.ExitOK || !strings.HasPrefix(said, "Bearer "+adminToken+" is removed") {
		t.Errorf("code %d: %s", code, said)
	}
	const want = "variable INNKEEPER_ADMIN_TOKEN_FILE: there is no file /no/such; check the path"
	if code, said := asOperator("INNKEEPER_ADMIN_TOKEN_FILE=/no/such", remove...); code != terminal.ExitRefused || !strings.Contains(said, want) {
		t.Errorf("code %d: %s", code, said)
	}
}
