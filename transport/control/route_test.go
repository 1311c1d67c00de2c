package control

import (
	"strings"
	"testing"
)

func TestInvalidRoutesAreRefused(t *testing.T) {
	valid := Route{Method: "GET", Path: "/things", Role: Viewer, Handler: next}
	for want, routes := range map[string][]Route{
		"POST /things has no role":      {valid, {Method: "POST", Path: "/things", Handler: next}},
		"GET /things is declared twice": {valid, valid},
	} {
		if _, err := NewTable(routes, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestOperationsDeclareTheirAccess(t *testing.T) {
	parse := func(fields string) ([]route, error) {
		return routes([]byte(`{"paths": {"/things": {"get": {` + fields + `}}}}`))
	}
	if list, err := parse(""); err != nil || list[0].Role != Admin || !list[0].Has(Private) {
		t.Errorf("an operation without x-role: %+v, %v", list, err)
	}
	for _, field := range []string{`"x-role": "mistyped"`, `"x-audit": "mistyped"`} {
		if _, err := parse(field); err == nil || !strings.Contains(err.Error(), `"mistyped"`) {
			t.Errorf("%s: %v", field, err)
		}
	}
}
