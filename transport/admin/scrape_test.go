package admin

import (
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// TestOneBadMetricHidesNoOther scrapes a node that exports the same link twice.
func TestOneBadMetricHidesNoOther(t *testing.T) {
	reg := prometheus.NewRegistry()
	reg.MustRegister(NewCollector(Sources{
		Node:  func() NodeStats { return NodeStats{LeaseHeld: true} },
		Links: func() []LinkStats { return []LinkStats{{Node: "n2", Up: true}, {Node: "n2", Up: true}, {Node: "n3"}} },
	}))
	var log strings.Builder
	w := httptest.NewRecorder()
	newHandler(Config{Gatherer: reg, Logger: slog.New(slog.NewTextHandler(&log, nil))}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for _, want := range []string{"innkeeper_lease_held 1", `innkeeper_link_up{node="n2"} 1`, `innkeeper_link_up{node="n3"} 0`} {
		if w.Code != 200 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("status %d, without %s", w.Code, want)
		}
	}
	if !strings.Contains(log.String(), "metrics are incomplete") || !strings.Contains(log.String(), "innkeeper_link_up") {
		t.Errorf("logged: %s", log.String())
	}
}

// TestLagOfRules: a delay of 0 would say that all is well with a rule whose delay nobody measures.
func TestLagOfRules(t *testing.T) {
	reg := prometheus.NewRegistry()
	reg.MustRegister(NewCollector(Sources{Rules: func() []RuleStats {
		return []RuleStats{{App: "demo", Rule: "state", Events: true, Leading: true}, {App: "demo", Rule: "messages", InBackoff: true}}
	}}))
	w := httptest.NewRecorder()
	newHandler(Config{Gatherer: reg}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for line, want := range map[string]bool{
		`innkeeper_rule_lag_seconds{app="demo",rule="state"} 0`: true, `innkeeper_rule_lag_seconds{app="demo",rule="messages"}`: false,
		`innkeeper_rule_lag_events{app="demo",rule="state"} 0`: true, `innkeeper_rule_lag_events{app="demo",rule="messages"}`: false,
		`innkeeper_rule_in_backoff{app="demo",rule="messages"} 1`: true,
	} {
		if got := strings.Contains(w.Body.String(), line); got != want {
			t.Errorf("%s is there: %v", line, got)
		}
	}
}
