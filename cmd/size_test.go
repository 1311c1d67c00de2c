package cmd

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// maxMethods limits the methods of each type in sizeLimited.
const maxMethods = 50

// maxAppMethods replaces it in the packages that define apps or meter them.
const maxAppMethods = 30

// sizeLimited lists the packages, with those below them, whose types tend to absorb every new feature.
var sizeLimited = []string{"cluster", "cmd/node", "transport/billing"}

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
			if withinAny(path, []string{"cmd/node/internal/apps", "transport/billing"}) {
				limit = maxAppMethods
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

// In composedTrees, the methods of embedded types count too, and packages have a limit on their lines outside tests.
var composedTrees = []string{"channel", "raftstore"}

const (
	maxComposedMethods = 60
	maxPackageLines    = 9000
)

// census identifies a package by its name, and a type as "package.Type".
type census struct {
	lines    map[string]int
	methods  map[string]int // has all struct types, and all types with methods
	embedded map[string][]string
}

func newCensus() *census {
	return &census{lines: map[string]int{}, methods: map[string]int{}, embedded: map[string][]string{}}
}

func (c *census) addFile(t *testing.T, file, src string) {
	tree, err := parser.ParseFile(token.NewFileSet(), file, src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	prefix, counts := tree.Name.Name+".", map[string]int{}
	c.lines[tree.Name.Name] += strings.Count(src, "\n")
	for n := range ast.Preorder(tree) {
		spec, _ := n.(*ast.TypeSpec)
		if spec == nil {
			continue
		}
		if s, ok := spec.Type.(*ast.StructType); ok {
			counts[spec.Name.Name] = 0
			for _, field := range s.Fields.List {
				name, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(field.Type), "*"), "[")
				if !strings.Contains(name, ".") {
					name = prefix + name
				}
				if field.Names == nil {
					c.embedded[prefix+spec.Name.Name] = append(c.embedded[prefix+spec.Name.Name], name)
				}
			}
		}
	}
	countMethods(t, counts, file, src)
	for name, n := range counts {
		c.methods[prefix+name] += n
	}
}

func (c *census) withEmbedded(name string, seen map[string]bool) int {
	if seen[name] {
		return 0
	}
	seen[name] = true
	n := c.methods[name]
	for _, inner := range c.embedded[name] {
		n += c.withEmbedded(inner, seen)
	}
	return n
}

func (c *census) violations() (found []string) {
	for name, n := range c.lines {
		if n > maxPackageLines {
			found = append(found, fmt.Sprintf("package %s has %d lines", name, n))
		}
	}
	for name := range c.methods {
		if n := c.withEmbedded(name, map[string]bool{}); n > maxComposedMethods {
			found = append(found, fmt.Sprintf("%s has %d methods", name, n))
		}
	}
	slices.Sort(found)
	return found
}

func TestComposedTreesStaySmall(t *testing.T) {
	c := newCensus()
	for _, p := range packages(t) {
		if !withinAny(strings.TrimPrefix(p.ImportPath, module), composedTrees) {
			continue
		}
		if c.lines[filepath.Base(p.Dir)] > 0 {
			t.Fatalf("%s has the name of another package, so their sizes would be mixed up", p.ImportPath)
		}
		for _, file := range p.GoFiles {
			src, err := os.ReadFile(filepath.Join(p.Dir, file))
			if err != nil {
				t.Fatal(err)
			}
			c.addFile(t, file, string(src))
		}
	}
	if c.methods["channel.State"] == 0 {
		t.Fatal("the search did not reach channel.State")
	}
	for _, violation := range c.violations() {
		t.Errorf("%s, and the limits are %d methods and %d lines; extract a part", violation, maxComposedMethods, maxPackageLines)
	}
}

func TestCensusFindsPlantedViolations(t *testing.T) {
	c := newCensus()
	c.addFile(t, "a.go", "package a\ntype Part struct{}\n"+strings.Repeat("func (*Part) m() {}\n", maxComposedMethods))
	c.addFile(t, "b.go", "package b\ntype Whole struct{ *a.Part }\nfunc (Whole) m() {}"+strings.Repeat("\n", maxPackageLines-1))
	if got, want := c.violations(), []string{"b.Whole has 61 methods", "package b has 9001 lines"}; !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}
