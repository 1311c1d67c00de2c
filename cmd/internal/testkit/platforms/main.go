// Command platforms type-checks a package and its dependencies for other operating systems:
//
//	go run ./cmd/internal/testkit/platforms ./cmd/innkeeper darwin/arm64 windows/amd64
//
// It takes seconds where a cross-build takes minutes, because it generates no code and skips the function bodies of other modules.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: platforms PACKAGE OS/ARCH...")
		os.Exit(2)
	}
	code := 0
	for _, platform := range os.Args[2:] {
		problems, err := check(os.Args[1], platform)
		if err != nil {
			problems = append(problems, err)
		}
		for _, problem := range problems {
			fmt.Printf("%s: %v\n", platform, problem)
			code = 1
		}
		if len(problems) == 0 {
			fmt.Printf("%s: no type errors\n", platform)
		}
	}
	os.Exit(code)
}

// listedPackage is a part of the output of go list.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	Module          struct{ Main bool }
}

// list returns a package and its dependencies, each after the packages that it imports.
func list(pattern, goos, goarch string) ([]listedPackage, error) {
	cmd := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module", pattern)
	cmd.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list %s: %w", pattern, err)
	}
	var packages []listedPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	return packages, nil
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// check returns the type errors of a package and its dependencies on a platform such as windows/amd64.
func check(pattern, platform string) (problems []error, err error) {
	goos, goarch, _ := strings.Cut(platform, "/")
	packages, err := list(pattern, goos, goarch)
	if err != nil {
		return nil, err
	}
	positions := token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for _, p := range packages {
		if checked[p.ImportPath] != nil {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			files = append(files, file)
		}
		config := types.Config{
			IgnoreFuncBodies: !p.Module.Main,
			Sizes:            types.SizesFor("gc", goarch),
			Error:            func(err error) { problems = append(problems, err) },
			Importer: importerFunc(func(path string) (*types.Package, error) {
				if vendored, ok := p.ImportMap[path]; ok {
					path = vendored
				}
				return checked[path], nil
			}),
		}
		checked[p.ImportPath], _ = config.Check(p.ImportPath, positions, files, nil) // Error receives all errors
	}
	return problems, nil
}
