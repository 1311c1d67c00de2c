package occupancy

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// TestWalkthroughNamesExistingMethods checks the methods of channel, host and occupancy that doc.go names.
func TestWalkthroughNamesExistingMethods(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	for dir, prefix := range map[string]string{".": `\[`, "..": ` channel\.`, "../host": ` host\.`} {
		files, _ := filepath.Glob(filepath.Join(dir, "*.go"))
		var source []byte
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			source = append(source, text...)
		}
		names := regexp.MustCompile(prefix+`(\w+)\.(\w+)`).FindAllStringSubmatch(string(doc), -1)
		if len(names) == 0 {
			t.Errorf("doc.go names no method in %s", dir)
		}
		for _, name := range names {
			if !regexp.MustCompile(`func \(\w+ \*` + name[1] + `\) ` + name[2] + `\(`).Match(source) {
				t.Errorf("doc.go names %s.%s, which does not exist in %s", name[1], name[2], dir)
			}
		}
	}
}
