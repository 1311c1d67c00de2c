package cmd

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// levelOwners are the places that may name a numbered feature level: the tables of features and of encodings, and the code that agrees
// on the level in effect.
var levelOwners = []string{
	"cluster/protocol/", "channel/frame/", "raftstore/internal/fsm/level.go", "raftstore/level.go", "raftstore/levels.go",
	"cmd/node/internal/compat/compat.go", "cmd/node/planted.go", "cmd/internal/testkit/",
}

var (
	numberedLevel = regexp.MustCompile(`^(Level([2-9]|\d\d)|AtLevel)$`)
	// featureLevel matches the names that hold a feature level. Other levels, such as those of logs and compression, have a prefix.
	featureLevel = regexp.MustCompile(`^(level[A-Z]\w*|level|Level|PeerLevel|peerLevel|InForce|Linked)$`)
)

// gatesOutsideTheTable returns the positions at which a file decides by a numbered level instead of a protocol.Feature.
func gatesOutsideTheTable(file *ast.File) (found []token.Pos) {
	holdsLevel := func(e ast.Expr) bool {
		if call, ok := e.(*ast.CallExpr); ok {
			e = call.Fun
		}
		if selector, ok := e.(*ast.SelectorExpr); ok {
			e = selector.Sel
		}
		name, ok := e.(*ast.Ident)
		return ok && featureLevel.MatchString(name.Name)
	}
	isNumber := func(e ast.Expr) bool {
		literal, ok := e.(*ast.BasicLit)
		return ok && literal.Kind == token.INT && literal.Value != "0" && literal.Value != "1"
	}
	ast.Inspect(file, func(node ast.Node) bool {
		gates := false
		switch n := node.(type) {
		case *ast.SelectorExpr:
			pkg, ok := n.X.(*ast.Ident)
			gates = ok && slices.Contains([]string{"protocol", "raftstore", "frame"}, pkg.Name) && numberedLevel.MatchString(n.Sel.Name)
		case *ast.BinaryExpr:
			isLevel := func(e ast.Expr) bool {
				name, ok := e.(*ast.Ident)
				return isNumber(e) || ok && numberedLevel.MatchString(name.Name)
			}
			gates = n.Op.Precedence() == token.EQL.Precedence() && (holdsLevel(n.X) && isLevel(n.Y) || isLevel(n.X) && holdsLevel(n.Y))
		case *ast.ValueSpec:
			gates = len(n.Values) == 1 && holdsLevel(n.Names[0]) && isNumber(n.Values[0])
		}
		if gates {
			found = append(found, node.Pos())
		}
		return !gates
	})
	return found
}

func TestFeaturesAreGatedByTheTable(t *testing.T) {
	files := token.NewFileSet()
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(filepath.ToSlash(path), "../")
		if entry.IsDir() && slices.Contains([]string{".git", "bin", "node_modules", "scripts", "testdata"}, entry.Name()) {
			return filepath.SkipDir
		}
		owned := slices.ContainsFunc(levelOwners, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
		if owned || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, at := range gatesOutsideTheTable(file) {
			t.Errorf("%s:%d decides by a feature level; add a row to cluster/protocol/features.go, and ask protocol.Gate or Feature.SupportedBy",
				name, files.Position(at).Line)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestPlantedGatesAreFound(t *testing.T) {
	for source, want := range map[string]int{
		`var _ = view.PeerLevel(node) >= protocol.Level4`:            1,
		`var _ = store.Levels().InForce() < Level5`:                  1,
		`var _ = 6 <= peer.level`:                                    1,
		`const levelRelay = 3`:                                       1,
		`var _ = log.Require(ctx, protocol.AtLevel("it", 6))`:        1,
		`var _ = log.Check(protocol.FinalRuns).Usable()`:             0,
		`var _ = level != 0 && !protocol.Relays.SupportedBy(level)`:  0,
		`var _ = c.CompressionLevel > 9 || group.Level5 || level<<2`: 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "planted.go", fmt.Sprint("package p\n", source), 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(gatesOutsideTheTable(file)); got != want {
			t.Errorf("%s: %d findings, want %d", source, got, want)
		}
	}
}
