package mutant

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"go.yaml.in/yaml/v3"
)

// catalogFile is where a package lists the bugs that are planted in it.
const catalogFile = "testdata/bugs.yaml"

// Entry is a planted bug, and the test that must find it.
type Entry struct {
	Name string
	// In the file, the paths of edits are relative to the package. ReadCatalog makes them relative to the module's root.
	Edit `yaml:",inline"`
	Also []Edit // other places that would hide the bug

	Run  string // the tests that must fail
	In   string // their package, such as "./cmd/node"; "" is the simulator
	Want string // a regular expression for a guarantee that must be among the violations
	Says string // text that the output must contain as well
}

// Bug returns the edits of an entry.
func (e Entry) Bug() Bug { return append(Bug{e.Edit}, e.Also...) }

// Pattern returns the value of -run. Go does not split a pattern at a slash inside parentheses, so a single subtest gets none.
func (e Entry) Pattern() string {
	if test, sub, ok := strings.Cut(e.Run, "/"); ok && !strings.Contains(e.Run, "|") {
		return "^" + test + "$/^" + sub + "$"
	}
	return "^(" + e.Run + ")$"
}

// ReadCatalog returns the entries of all files named testdata/bugs.yaml in a module.
func ReadCatalog(module fs.FS) (all []Entry, err error) {
	err = fs.WalkDir(module, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (name == "bin" || d.Name() == "node_modules" || d.Name() == ".git") {
			return fs.SkipDir
		}
		dir, found := strings.CutSuffix(name, "/"+catalogFile)
		if err != nil || !found {
			return err
		}
		entries, err := readEntries(module, name, dir)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, entries...)
		return nil
	})
	return all, err
}

func readEntries(module fs.FS, name, dir string) (entries []Entry, err error) {
	text, err := fs.ReadFile(module, name)
	if err != nil {
		return nil, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&entries); err != nil {
		return nil, err
	}
	for i := range entries {
		e := &entries[i]
		if e.Name == "" || e.File == "" || e.Old == "" || e.Run == "" {
			return nil, fmt.Errorf("entry %d (%s) needs name, file, old and run", i+1, cmp.Or(e.Name, "unnamed"))
		}
		e.File = path.Join(dir, e.File)
		for j := range e.Also {
			e.Also[j].File = path.Join(dir, e.Also[j].File)
		}
	}
	return entries, nil
}
