package cmd

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

// maxMethods limits the methods of each type in sizeLimited.
const maxMethods = 50

// sizeLimited lists the packages, with those below them, whose types tend to absorb every new feature.
var sizeLimited = []string{"cluster", "cmd/node"}

// stricterLimits are by package and type.
var stricterLimits = map[string]int{"cmd/node.boot": 30}

// countMethods adds the methods that a file declares to counts, by the name of the receiver's type. src is the text, or nil to read the file.
func countMethods(t *testing.T, counts map[string]int, file string, src any) {
	tree, err := parser.ParseFile(token.NewFileSet(), file, src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, decl := range tree.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil {
			name, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*"), "[")
			counts[name]++
		}
	}
}

func TestTypesStaySmall(t *testing.T) {
	seen := map[string]bool{}
	for _, p := range packages(t) {
		path := strings.TrimPrefix(p.ImportPath, module)
		if !withinAny(path, sizeLimited) {
			continue
		}
		counts := map[string]int{}
		for _, file := range p.GoFiles {
			countMethods(t, counts, filepath.Join(p.Dir, file), nil)
		}
		for name, count := range counts {
			name = path + "." + name
			seen[name] = true
			limit, ok := stricterLimits[name]
			if !ok {
				limit = maxMethods
			}
			if count > limit {
				t.Errorf("%s has %d methods, and the limit is %d; move one of its responsibilities to a separate type", name, count, limit)
			}
		}
	}
	for name := range stricterLimits {
		if !seen[name] {
			t.Errorf("%s has a limit, but no longer exists", name)
		}
	}
}

func TestCountMethods(t *testing.T) {
	counts := map[string]int{}
	countMethods(t, counts, "x.go", "package x\nfunc (T) a() {}\nfunc (t *T) b() {}\nfunc (g *G[K, V]) c() {}\nfunc d() {}")
	if len(counts) != 2 || counts["T"] != 2 || counts["G"] != 1 {
		t.Errorf("counted %v, want 2 methods of T and 1 of G", counts)
	}
}
