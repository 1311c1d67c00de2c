package errcode

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// ownCode marks a code that Ably must not have.
const ownCode = "-"

// reviewedCodes returns the identifier that each code had in Ably's registry when its meanings were compared.
func reviewedCodes(t *testing.T) map[string]string {
	text, err := os.ReadFile("testdata/ably-codes.txt")
	if err != nil {
		t.Fatal(err)
	}
	identifiers := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 3 && fields[0] != "#" {
			identifiers[fields[0]+" "+fields[1]] = fields[2]
		}
	}
	return identifiers
}

func TestEveryCodeWasComparedWithAbly(t *testing.T) {
	reviewed, declaration := reviewedCodes(t), regexp.MustCompile(`(?m)^(?:\t|const )(\w+) += (\d{5,6})\b`)
	files, _ := filepath.Glob("*.go")
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range declaration.FindAllStringSubmatch(string(source), -1) {
			code := m[2] + " " + m[1]
			if reviewed[code] == "" {
				t.Errorf("%s is not in testdata/ably-codes.txt; look it up in Ably's registry, and add it", code)
			}
			delete(reviewed, code)
		}
	}
	for code := range reviewed {
		t.Errorf("%s is no longer declared; remove it from testdata/ably-codes.txt", code)
	}
}

func TestCodesAgreeWithAblysRegistry(t *testing.T) {
	path := os.Getenv("ABLY_ERRORS")
	if path == "" {
		t.Skip("set ABLY_ERRORS to the absolute path of protocol/errors.json from github.com/ably/ably-common")
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var registry struct {
		Codes map[string]struct{ Identifier string }
	}
	if err := json.Unmarshal(text, &registry); err != nil {
		t.Fatal(err)
	}
	for code, want := range reviewedCodes(t) {
		number, _, _ := strings.Cut(code, " ")
		if entry, exists := registry.Codes[number]; exists && entry.Identifier != want || !exists && want != ownCode {
			t.Errorf("%s was compared with %q, and is now %q at Ably; change the code if the meanings differ", code, want, entry.Identifier)
		}
	}
}

func TestManualListsTheCodesThatAblyLacks(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/ably-compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	listed := string(regexp.MustCompile(`Only [\d, and]+ are not Ably's`).Find(page))
	for code, identifier := range reviewedCodes(t) {
		number, _, _ := strings.Cut(code, " ")
		if own := identifier == ownCode; strings.Contains(listed, number) != own {
			t.Errorf("%s is only ours: %t, but the manual says %q", code, own, listed)
		}
	}
}
