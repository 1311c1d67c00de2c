package doctor

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/dispatch"
)

func TestRuleThatAnswersWithAPageWarns(t *testing.T) {
	for body, want := range map[string]string{"ok": passed, "<!doctype html><title>Shop</title>": warning} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			json.NewEncoder(w).Encode(dispatch.NewAttempt(time.Now(), 0, dispatch.Response{Status: "200", Body: []byte(body)}, nil))
		}))
		defer node.Close()
		o, err := Cmd{Admin: node.URL}.openAdmin(terminal.Env{})
		if err != nil {
			t.Fatal(err)
		}
		if r := o.testRule(t.Context(), "shop", "state"); r.Status != want || strings.Contains(r.Detail, "catch-all") != (want == warning) {
			t.Errorf("%q: %+v, want %s", body, r, want)
		}
	}
}
