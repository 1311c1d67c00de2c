package auth

import (
	"encoding/json"
	"strings"
	"testing"
)

// A rule is stored with its real timeout, which is also read from the rows of releases up to 0.10.
func TestRowsOfRulesWithLongTimeouts(t *testing.T) {
	for _, c := range []struct{ config, row string }{
		{`{"target":{"timeout":"30s","url":"http://a/"}}`, `{"id":"r","created":1,"after":7,"config":{"target":{"timeout":"3.9s","url":"http://a/"}},"timeout":"30s"}`},
		{`{"target":{"timeout":"3s","url":"http://a/"}}`, `{"id":"r","created":1,"after":7,"config":{"target":{"timeout":"3s","url":"http://a/"}}}`},
		{`{"target":{"url":"http://a/"}}`, `{"id":"r","created":1,"after":7,"config":{"target":{"url":"http://a/"}}}`},
		{`{"target":"odd"}`, `{"id":"r","created":1,"after":7,"config":{"target":"odd"}}`},
	} {
		app := App{Rules: []Rule{{ID: "r", CreatedMs: 1, After: 7, Config: json.RawMessage(c.config)}}}
		row, err := json.Marshal(app)
		if err != nil || !strings.Contains(string(row), `"config":`+c.config+"}") {
			t.Errorf("row %s, %v, want in it %s", row, err, c.config)
		}
		var back Rule
		if err := json.Unmarshal([]byte(c.row), &back); err != nil || string(back.Config) != c.config || back.After != 7 {
			t.Errorf("read %+v, %v, want %s", back, err, c.config)
		}
	}
}
