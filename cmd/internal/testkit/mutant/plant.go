package mutant

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// selectorVariable is the environment variable that holds the index of the active bug.
const selectorVariable = "PLANTED_BUG"

// selectorSource is added to each package that has a planted bug.
const selectorSource = "package %s\n\nimport \"os\"\n\nvar plantedBug = os.Getenv(%q)\n"

// Plant returns the text of every file that the bugs change or add, by its path from root. It fails if the source has changed so that an
// edit no longer applies.
func Plant(root string, bugs []Bug) (map[string]string, error) {
	sources := map[string]*source{}
	var errs []error
	for i, bug := range bugs {
		for _, e := range bug {
			if sources[e.File] == nil {
				s, err := readSource(filepath.Join(root, filepath.FromSlash(e.File)))
				if err != nil {
					errs = append(errs, err)
					continue
				}
				sources[e.File] = s
			}
			if err := sources[e.File].add(i, e); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", e.File, err))
			}
		}
	}
	files := map[string]string{}
	for name, s := range sources {
		files[name] = s.planted()
		if _, err := parser.ParseFile(token.NewFileSet(), name, files[name], parser.SkipObjectResolution); err != nil {
			errs = append(errs, fmt.Errorf("an edit is not valid Go: %w", err))
		}
		files[path.Join(path.Dir(name), "planted_selector.go")] = fmt.Sprintf(selectorSource, s.file.Name.Name, selectorVariable)
	}
	return files, errors.Join(errs...)
}

// source is a Go file with the faulty variants of its functions.
type source struct {
	text     string
	file     *ast.File
	variants []*variant
}

// variant is the body that a function has under one bug.
type variant struct {
	function *ast.FuncDecl
	bug      int
	body     string
}

func readSource(name string) (*source, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	return &source{text: string(text), file: file}, err
}

func (s *source) offset(p token.Pos) int { return int(p - s.file.FileStart) }

func (s *source) textOf(n ast.Node) string { return s.text[s.offset(n.Pos()):s.offset(n.End())] }

// add applies an edit to the bug's variant of the function that contains it.
func (s *source) add(bug int, e Edit) error {
	if n := strings.Count(s.text, e.Old); n != 1 {
		return fmt.Errorf("%q occurs %d times instead of once; update the edit to match the source", e.Old, n)
	}
	for _, decl := range s.file.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok || f.Body == nil || !strings.Contains(s.textOf(f.Body), e.Old) {
			continue
		}
		i := slices.IndexFunc(s.variants, func(v *variant) bool { return v.function == f && v.bug == bug })
		if i < 0 {
			i = len(s.variants)
			s.variants = append(s.variants, &variant{f, bug, s.textOf(f.Body)})
		}
		s.variants[i].body = strings.Replace(s.variants[i].body, e.Old, e.New, 1)
		return nil
	}
	return fmt.Errorf("%q is not inside the body of a function; plant the bug where the value is used", e.Old)
}

// planted returns the file with a branch to each variant at the start of its function. A variant is a function literal, so that its labels
// do not collide with those of the original body.
func (s *source) planted() string {
	slices.SortStableFunc(s.variants, func(a, b *variant) int { return int(a.function.Pos() - b.function.Pos()) })
	var out strings.Builder
	copied := 0
	for _, v := range s.variants {
		start := s.offset(v.function.Body.Lbrace) + 1
		out.WriteString(s.text[copied:start])
		copied = start
		call := "func() " + v.body + "(); return"
		if results := v.function.Type.Results; results != nil {
			call = "return func() " + s.textOf(results) + " " + v.body + "()"
		}
		fmt.Fprintf(&out, "\nif plantedBug == \"%d\" {\n%s\n}\n", v.bug, call)
	}
	return out.String() + s.text[copied:]
}
