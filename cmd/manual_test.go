package cmd

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// index is the page that leads to all others of the manual.
const index = "docs/README.md"

// texts reads the files of the repository that people write, by path from its root.
func texts(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	root := os.DirFS("..")
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if slices.Contains([]string{".git", "node_modules", "bin", "dist", "data", "bench-results", "testdata"}, d.Name()) {
				return fs.SkipDir
			}
			return nil
		}
		if !d.Type().IsRegular() {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if utf8.Valid(text) { // no program that was built here
			files[name] = string(text)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

var (
	fenced  = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	heading = regexp.MustCompile(`(?m)^#{1,6} +(.+?) *$`)
	named   = regexp.MustCompile(`<a (?:id|name)="([^"]+)"`)
	link    = regexp.MustCompile(`\]\(([^()\s]+)\)`)
	scheme  = regexp.MustCompile(`^[a-z]+:`)
	inDocs  = regexp.MustCompile(`(^|[^\w/.-]|\.\./)(docs/[\w./-]*\w)`)
)

// anchors are the places of a page that a link can lead to, named as GitHub names them.
func anchors(page string) map[string]bool {
	page = fenced.ReplaceAllString(page, "")
	found, times := map[string]bool{}, map[string]int{}
	for _, m := range heading.FindAllStringSubmatch(page, -1) {
		text := regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`).ReplaceAllString(m[1], "$1")
		slug := strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, text)
		times[slug]++
		if n := times[slug]; n > 1 {
			slug += "-" + strconv.Itoa(n-1)
		}
		found[slug] = true
	}
	for _, m := range named.FindAllStringSubmatch(page, -1) {
		found[m[1]] = true
	}
	return found
}

// links lists the relative links of a page, each as a path from the repository's root and an anchor.
func links(name, page string) (list [][2]string) {
	for _, m := range link.FindAllStringSubmatch(fenced.ReplaceAllString(page, ""), -1) {
		if scheme.MatchString(m[1]) {
			continue
		}
		target, anchor, _ := strings.Cut(m[1], "#")
		if target == "" {
			target = name
		} else {
			target = path.Join(path.Dir(name), target)
		}
		list = append(list, [2]string{target, anchor})
	}
	return list
}

func exists(name string) bool {
	_, err := os.Stat(filepath.Join("..", filepath.FromSlash(name)))
	return err == nil
}

func TestLinksLeadSomewhere(t *testing.T) {
	files := texts(t)
	for name, text := range files {
		if !strings.HasSuffix(name, ".md") {
			continue
		}
		for _, l := range links(name, text) {
			switch target, anchor := l[0], l[1]; {
			case !exists(target):
				t.Errorf("%s links to %s, which does not exist", name, target)
			case anchor != "" && !anchors(files[target])[anchor]:
				t.Errorf("%s links to %s#%s, and that page has no such heading", name, target, anchor)
			}
		}
	}
}

// TestNamedPagesExist looks for docs/… in code, comments, scripts and configuration: messages send people there.
func TestNamedPagesExist(t *testing.T) {
	files := texts(t)
	delete(files, "cmd/manual_test.go")
	for name, text := range files {
		if !strings.Contains(text, "docs/") { // much faster than the regular expression
			continue
		}
		for _, m := range inDocs.FindAllStringSubmatch(text, -1) {
			if !exists(m[2]) {
				t.Errorf("%s names %s, which does not exist", name, m[2])
			}
		}
	}
}

// TestIndexLeadsToEveryPage follows links from the index. A link to a directory leads to its README, or else to all its files.
func TestIndexLeadsToEveryPage(t *testing.T) {
	files := texts(t)
	reached := map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		if reached[name] || !strings.HasPrefix(name, "docs/") {
			return
		}
		reached[name] = true
		text, isFile := files[name]
		if !isFile {
			for other := range files {
				if path.Dir(other) == name {
					visit(other)
				}
			}
			return
		}
		if strings.HasSuffix(name, ".md") {
			for _, l := range links(name, text) {
				visit(l[0])
			}
		}
	}
	visit(index)
	for name := range files {
		if strings.HasPrefix(name, "docs/") && !strings.HasPrefix(name, "docs/examples/") && !strings.HasSuffix(name, ".go") && !reached[name] {
			t.Errorf("no link leads from %s to %s", index, name)
		}
		if strings.HasPrefix(name, "docs/examples/") && path.Base(name) == "README.md" && !reached[name] {
			t.Errorf("no link leads from %s to the example %s", index, name)
		}
	}
}

func TestAnchors(t *testing.T) {
	got := anchors("# One `two`, three\n## Again\n```\n# no heading\n```\n## Again\n## See [this](x.md) & that\n<a id=\"old\"></a>\n")
	for _, want := range []string{"one-two-three", "again", "again-1", "see-this--that", "old"} {
		if !got[want] {
			t.Errorf("no anchor %s in %v", want, got)
		}
	}
	if len(got) != 5 {
		t.Errorf("%d anchors, want 5: %v", len(got), got)
	}
}
