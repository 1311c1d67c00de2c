package cmd

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var recordSizes = flag.Bool("record-sizes", false, "rewrite "+sizesFile)

// sizesFile has the number of methods of each large type of the product.
const sizesFile = "testdata/type-sizes.txt"

// unrecordedMethods is how many methods a type may have without a line in sizesFile.
const unrecordedMethods = 40

// census identifies a type by its package's path and its name, as in "channel/host.Host".
type census struct {
	methods  map[string]int // has all struct types, and all types with methods
	embedded map[string][]string
}

func newCensus() *census {
	return &census{methods: map[string]int{}, embedded: map[string][]string{}}
}

// addFile adds a file of the package pkg. src is the text, or nil to read the file.
func (c *census) addFile(t *testing.T, pkg, file string, src any) {
	tree, err := parser.ParseFile(token.NewFileSet(), file, src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	fullName := func(e ast.Expr) string {
		name, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(e), "*"), "[")
		return pkg + "." + name
	}
	for n := range ast.Preorder(tree) {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv != nil {
				c.methods[fullName(n.Recv.List[0].Type)]++
			}
		case *ast.TypeSpec:
			s, ok := n.Type.(*ast.StructType)
			if !ok {
				continue
			}
			name := fullName(n.Name)
			c.methods[name] += 0
			for _, field := range s.Fields.List {
				if field.Names == nil {
					c.embedded[name] = append(c.embedded[name], fullName(field.Type))
				}
			}
		}
	}
}

// size counts the methods of a type, with those of the types that it embeds from its own package.
func (c *census) size(name string, seen map[string]bool) int {
	if seen[name] {
		return 0
	}
	seen[name] = true
	n := c.methods[name]
	for _, inner := range c.embedded[name] {
		n += c.size(inner, seen)
	}
	return n
}

// large returns the sizes of the types that need a record.
func (c *census) large() map[string]int {
	sizes := map[string]int{}
	for name := range c.methods {
		if n := c.size(name, map[string]bool{}); n > unrecordedMethods {
			sizes[name] = n
		}
	}
	return sizes
}

func grownTypes(sizes, recorded map[string]int) (found []string) {
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if limit := max(recorded[name], unrecordedMethods); sizes[name] > limit {
			found = append(found, fmt.Sprintf("%s has grown from %d to %d methods", name, limit, sizes[name]))
		}
	}
	return found
}

func readSizes(t *testing.T) map[string]int {
	text, err := os.ReadFile(sizesFile)
	if err != nil {
		t.Fatal(err)
	}
	sizes := map[string]int{}
	for line := range strings.Lines(string(text)) {
		name, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		sizes[name], err = strconv.Atoi(number)
		if err != nil {
			t.Fatalf("%s: %v", sizesFile, err)
		}
	}
	return sizes
}

func writeSizes(t *testing.T, sizes map[string]int) {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		text = fmt.Appendln(text, name, sizes[name])
	}
	if err := os.WriteFile(sizesFile, text, 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestTypesStaySmall(t *testing.T) {
	c := newCensus()
	for _, p := range packages(t) {
		pkg := strings.TrimPrefix(p.ImportPath, module)
		if matches(testTooling, pkg) {
			continue
		}
		for _, file := range p.GoFiles {
			c.addFile(t, pkg, filepath.Join(p.Dir, file), nil)
		}
	}
	if c.methods["channel.State"] == 0 {
		t.Fatal("the search did not reach channel.State")
	}
	if *recordSizes {
		writeSizes(t, c.large())
	}
	for _, problem := range grownTypes(c.large(), readSizes(t)) {
		t.Errorf("%s; move one of its responsibilities to a separate type, or accept the size with: go test ./cmd -run TypesStaySmall -record-sizes", problem)
	}
}

func TestCountMethods(t *testing.T) {
	c := newCensus()
	c.addFile(t, "x", "x.go", "package x\nfunc (T) a() {}\nfunc (t *T) b() {}\nfunc (g *G[K, V]) c() {}\nfunc d() {}")
	if want := map[string]int{"x.T": 2, "x.G": 1}; !maps.Equal(c.methods, want) {
		t.Errorf("counted %v, want %v", c.methods, want)
	}
}

func TestCensusFindsPlantedViolations(t *testing.T) {
	c := newCensus()
	c.addFile(t, "b", "a.go", "package b\ntype Part struct{}\n"+strings.Repeat("func (*Part) m() {}\n", unrecordedMethods))
	c.addFile(t, "b", "b.go", "package b; type Whole struct{ *Part }; func (Whole) m() {}")
	c.addFile(t, "c", "c.go", "package c\n"+strings.Repeat("func (Grown) m() {}\nfunc (Same) m() {}\n", 50))
	got := grownTypes(c.large(), map[string]int{"c.Grown": 49, "c.Same": 50})
	if want := []string{"b.Whole has grown from 40 to 41 methods", "c.Grown has grown from 49 to 50 methods"}; !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}

// maxPackageLines limits each package of channel and raftstore, without its tests.
const maxPackageLines = 9000

func TestComposedTreesStaySmall(t *testing.T) {
	for _, p := range packages(t) {
		if !matches("channel/... raftstore/...", strings.TrimPrefix(p.ImportPath, module)) {
			continue
		}
		lines := 0
		for _, file := range p.GoFiles {
			src, err := os.ReadFile(filepath.Join(p.Dir, file))
			if err != nil {
				t.Fatal(err)
			}
			lines += strings.Count(string(src), "\n")
		}
		if lines > maxPackageLines {
			t.Errorf("%s has %d lines, and the limit is %d; extract a part", p.ImportPath, lines, maxPackageLines)
		}
	}
}
