package cmd

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// sizeLimited are the trees in which types and packages must stay small enough to read. Tests do not count.
var sizeLimited = []string{"channel"}

const (
	maxMethods      = 60 // including those that a type gains by embedding another type of these trees
	maxPackageLines = 9000
)

// sizeCensus identifies a package by its name, and a type as "package.Type".
type sizeCensus struct {
	lines    map[string]int
	methods  map[string]int
	embedded map[string][]string
}

func newSizeCensus() *sizeCensus {
	return &sizeCensus{lines: map[string]int{}, methods: map[string]int{}, embedded: map[string][]string{}}
}

func (c *sizeCensus) addFile(t *testing.T, name, source string) {
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	pkg := file.Name.Name
	c.lines[pkg] += strings.Count(source, "\n")
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv != nil {
				c.methods[qualifiedType(pkg, n.Recv.List[0].Type)]++
			}
		case *ast.TypeSpec:
			if s, ok := n.Type.(*ast.StructType); ok {
				outer := qualifiedType(pkg, n.Name)
				for _, field := range s.Fields.List {
					if field.Names == nil {
						c.embedded[outer] = append(c.embedded[outer], qualifiedType(pkg, field.Type))
					}
				}
			}
		}
		return true
	})
}

func qualifiedType(pkg string, expr ast.Expr) string {
	switch e := expr.(type) {
	case *ast.StarExpr:
		return qualifiedType(pkg, e.X)
	case *ast.IndexExpr:
		return qualifiedType(pkg, e.X)
	case *ast.IndexListExpr:
		return qualifiedType(pkg, e.X)
	case *ast.SelectorExpr:
		return fmt.Sprint(e.X, ".", e.Sel)
	}
	return fmt.Sprint(pkg, ".", expr)
}

func (c *sizeCensus) countMethods(name string, seen map[string]bool) int {
	if seen[name] {
		return 0
	}
	seen[name] = true
	n := c.methods[name]
	for _, inner := range c.embedded[name] {
		n += c.countMethods(inner, seen)
	}
	return n
}

func (c *sizeCensus) violations() (found []string) {
	for _, pkg := range slices.Sorted(maps.Keys(c.lines)) {
		if n := c.lines[pkg]; n > maxPackageLines {
			found = append(found, fmt.Sprintf("package %s has %d lines", pkg, n))
		}
	}
	types := slices.AppendSeq(slices.Collect(maps.Keys(c.methods)), maps.Keys(c.embedded))
	slices.Sort(types)
	for _, name := range slices.Compact(types) {
		if n := c.countMethods(name, map[string]bool{}); n > maxMethods {
			found = append(found, fmt.Sprintf("%s has %d methods", name, n))
		}
	}
	return found
}

func TestTypesAndPackagesStaySmall(t *testing.T) {
	c := newSizeCensus()
	for _, p := range packages(t) {
		if !withinAny(strings.TrimPrefix(p.ImportPath, module), sizeLimited) {
			continue
		}
		if c.lines[path.Base(p.ImportPath)] > 0 {
			t.Fatalf("%s has the name of another package, so their sizes would be mixed up", p.ImportPath)
		}
		for _, name := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			c.addFile(t, name, string(source))
		}
	}
	if c.methods["channel.State"] == 0 {
		t.Fatal("the search did not reach channel.State")
	}
	for _, violation := range c.violations() {
		t.Errorf("%s; the limits are %d methods and %d lines, so extract a part", violation, maxMethods, maxPackageLines)
	}
}

func TestSizeLimitsFindPlantedViolations(t *testing.T) {
	c := newSizeCensus()
	c.addFile(t, "a.go", "package a\ntype Part struct{}\n"+strings.Repeat("func (*Part) m() {}\n", maxMethods))
	c.addFile(t, "b.go", "package b\ntype Whole struct{ *a.Part }\nfunc (Whole) m() {}"+strings.Repeat("\n", maxPackageLines-1))
	if got, want := c.violations(), []string{"package b has 9001 lines", "b.Whole has 61 methods"}; !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}
