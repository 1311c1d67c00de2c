package cmd

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestCompatibilityTables compares the codes and routes in the manual with the product. The tests of the packages pusher/httpapi and
// centrifugo/api do the same for those two APIs.
func TestCompatibilityTables(t *testing.T) {
	files := texts(t)
	for name, check := range map[string]func(*testing.T, map[string]string){
		"AblyCodes": checkAblyCodes, "AblyRoutes": checkAblyRoutes, "PusherCodes": checkPusherCodes,
		"CentrifugoCodes": checkCentrifugoCodes, "CentrifugoPaths": checkCentrifugoPaths,
	} {
		t.Run(name, func(t *testing.T) { check(t, files) })
	}
}

// captures returns the first group of every match.
func captures(pattern, text string) (list []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		list = append(list, m[1])
	}
	return list
}

// usedCodes returns the names of the codes that a file declares and other product code refers to, by number.
func usedCodes(t *testing.T, files map[string]string, file string) map[string]string {
	t.Helper()
	dir := file[:strings.LastIndex(file, "/")+1]
	qualifier := dir[strings.LastIndex(dir[:len(dir)-1], "/")+1:len(dir)-1] + "."
	qualified := regexp.MustCompile(regexp.QuoteMeta(qualifier) + `(\w+)`)
	used := map[string]bool{}
	for name, text := range files {
		switch {
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "cmd/internal/testkit/"):
		case strings.HasPrefix(name, dir):
			for _, ident := range captures(`(?:New\(|Errorf\(|return )(\w+)[),\n]`, text) {
				used[ident] = true
			}
		default:
			for _, m := range qualified.FindAllStringSubmatch(text, -1) {
				used[m[1]] = true
			}
		}
	}
	codes := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^\t(\w+) += (?:&?\w+\{)?(\d{3,})`).FindAllStringSubmatch(files[file], -1) {
		if used[m[1]] {
			codes[m[2]] = m[1]
		}
	}
	if len(codes) < 8 {
		t.Fatalf("found only %d codes in %s", len(codes), file)
	}
	return codes
}

func checkAblyCodes(t *testing.T, files map[string]string) {
	const (
		source = "transport/errcode/codes.go"
		errors = "docs/reference/errors.md"
		compat = "docs/reference/ably-compatibility.md"
		code   = `\b(4[0-2]\d{3}|[589][01]\d{3}|93\d{3}|102000)\b`
	)
	used := usedCodes(t, files, source)
	statuses := map[string]string{} // as documented, by code
	for _, row := range tableBelow(t, files[errors], "## Client error codes") {
		for _, c := range captures(code, row[0]) {
			statuses[c] += row[1]
		}
	}
	for c, name := range used {
		documented, listed := statuses[c]
		status := captures(`\t`+name+`: +\{(\d+)`, files[source])
		switch {
		case !listed:
			t.Errorf("%s has no row for %s (errcode.%s)", errors, c, name)
		case name == "BadCredential": // it is sent with another status than its default
		case documented != "" && len(status) == 1 && !strings.Contains(documented, status[0]):
			t.Errorf("%s gives %s the status %s, and errcode.%s has %s", errors, c, documented, name, status[0])
		}
	}
	for _, name := range []string{errors, "docs/backend/limits.md", "docs/reference/limits.md"} {
		for _, c := range captures(code, files[name]) {
			if used[c] == "" {
				t.Errorf("%s names the code %s, which the product does not use", name, c)
			}
		}
	}
	for _, feature := range captures(`(?m)^\|([^|]*)\|(?:[^|]*\|)? No \|`, files[compat]) {
		for _, c := range captures(code, feature) {
			if used[c] != "" && used[c] != "NeedsIdentity" { // annotations use that code for another purpose
				t.Errorf("%s lists %s as unsupported, but the product uses errcode.%s", compat, c, used[c])
			}
		}
	}
}

// checkAblyRoutes compares the REST table with client-api.yaml, which TestOpenAPIClient compares with a running node.
func checkAblyRoutes(t *testing.T, files map[string]string) {
	parameter := regexp.MustCompile(`\{\w+\}`)
	described := captures(`(?m)^  (/\S*):$`, parameter.ReplaceAllString(files["docs/reference/client-api.yaml"], "*"))
	checked := 0
	for _, row := range tableBelow(t, files["docs/reference/ably-compatibility.md"], "## REST") {
		for _, route := range captures("`(?:[A-Z]+ )?(…?/[^`]*)`", parameter.ReplaceAllString(row[0], "*")) {
			pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(route), "…", ".*") + "$")
			if served := slices.ContainsFunc(described, pattern.MatchString); served == (row[1] == "No") {
				t.Errorf("the support for %s is given as %q, but described in client-api.yaml is %v", route, row[1], served)
			}
			checked++
		}
	}
	if checked < 15 {
		t.Errorf("found only %d routes", checked)
	}
}

func checkPusherCodes(t *testing.T, files map[string]string) {
	used := slices.Sorted(maps.Keys(usedCodes(t, files, "transport/pusher/wire/server.go")))
	page := files["docs/reference/pusher-compatibility.md"]
	documented := captures(`\b(43\d\d)\b`, page) // these are errors that do not close the connection
	for _, row := range tableBelow(t, page, "## Close codes") {
		for _, c := range captures(`(\d+)`, row[0]) {
			documented = append(documented, c)
			if reaction := map[string]string{"40": "Gives up", "41": "Reconnects after a pause", "42": "Reconnects immediately"}[c[:2]]; row[2] != reaction {
				t.Errorf("after %s, a client %q, and the page says %q", c, reaction, row[2])
			}
		}
	}
	if slices.Sort(documented); !slices.Equal(slices.Compact(documented), used) {
		t.Errorf("the page has the codes %v, and the product uses %v", documented, used)
	}
}

func checkCentrifugoCodes(t *testing.T, files map[string]string) {
	used := usedCodes(t, files, "transport/centrifugo/codes/codes.go")
	text := files["docs/clients/centrifugo-clients.md"] + files["docs/migrate/centrifugo.md"]
	_, shared, _ := strings.Cut(files["docs/reference/centrifugo-compatibility.md"], "## Shared channels")
	shared, _, _ = strings.Cut(shared, "\n## ")
	text += shared
	for _, heading := range []string{"## Differences in the client protocol", "## Differences in the server API", "## Limits"} {
		for _, row := range tableBelow(t, files["docs/reference/centrifugo-compatibility.md"], heading) {
			text += "\n" + row[2]
		}
	}
	named := slices.Concat(captures(`[Ee]rror\s(1\d\d)\b`, text), captures(`\b([23][05]\d\d)\b`, text))
	for _, c := range named {
		if used[c] == "" {
			t.Errorf("the manual names the Centrifugo code %s, which the product does not use", c)
		}
	}
	if len(named) < 20 {
		t.Errorf("found only %d codes in the manual", len(named))
	}
}

func checkCentrifugoPaths(t *testing.T, files map[string]string) {
	const path = "[`\"](/connection/\\w+|/emulation)[`\"]"
	served := slices.Compact(slices.Sorted(slices.Values(captures(path, files["transport/centrifugo/settings/parse.go"]))))
	documented := slices.Compact(slices.Sorted(slices.Values(captures(path, files["docs/clients/centrifugo-clients.md"]))))
	if len(served) == 0 || !slices.Equal(served, documented) {
		t.Errorf("the guide has the paths %v, and the product serves %v", documented, served)
	}
}
