package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestImportable(t *testing.T) {
	for line, want := range map[string]string{
		`{"Name":"a","Data":"one"}`:                        `{"data":"one","name":"a"}`,
		`{"event":"message","channel":"c","data":{"n":1}}`: `{"data":{"n":1}}`,
		`{"event":"a","text":"one"}`:                       `unknown field "event", "text"`,
		`{"data":"a","Data":"b"}`:                          `"data" is given twice`,
		`{"timestamp":1}`:                                  "the message is empty",
		`{"data":"a","action":"delete"}`:                   `"action" is "delete"; it must be a number`,
		`["a"]`:                                            "expected one JSON object",
		`null`:                                             "expected one JSON object",
		`{"data":`:                                         "invalid JSON",
	} {
		message, err := importable([]byte(line), false)
		if got := fmt.Sprint(string(message), err); !strings.Contains(got, want) {
			t.Errorf("%s: %q is missing in %s", line, want, got)
		}
	}
}
