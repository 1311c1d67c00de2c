// Package api compares the public Go API of two source trees with apidiff. It is a module of its own, so that the product
// does not depend on the analysis libraries.
package api

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// Surface defines a public API. It also includes every type of the module that these declarations name, directly or through
// exported fields and methods.
type Surface struct {
	Module   string
	Packages []string            // all exported declarations of these packages
	Extra    map[string][]string // single declarations of other packages, by import path
}

// Tree is the type information of one source tree, by import path.
type Tree map[string]*types.Package

// Load type-checks the packages of the surface in the module at dir.
func (s Surface) Load(dir string) (Tree, error) {
	mode := packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedDeps
	roots, err := packages.Load(&packages.Config{Mode: mode, Dir: dir, ParseFile: parseDeclarations}, s.Packages...)
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", dir, err)
	}
	tree := Tree{}
	packages.Visit(roots, nil, func(p *packages.Package) {
		tree[p.PkgPath] = p.Types
		for _, e := range p.Errors {
			if e.Kind != packages.TypeError {
				err = errors.Join(err, e)
			}
		}
		for _, e := range p.TypeErrors {
			if !e.Soft { // missing function bodies and the imports that only they used
				err = errors.Join(err, e)
			}
		}
	})
	return tree, err
}

// parseDeclarations parses a file and drops its function bodies, which take most of the time to type-check.
func parseDeclarations(files *token.FileSet, name string, src []byte) (*ast.File, error) {
	file, err := parser.ParseFile(files, name, src, parser.SkipObjectResolution)
	if err != nil {
		return file, err
	}
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			function.Body = nil
		}
	}
	return file, nil
}

// Breaks lists the incompatible changes of the surface from the released tree to the current one.
func (s Surface) Breaks(released, current Tree) (breaks []string) {
	for path, names := range s.Declarations(released) {
		if current[path] == nil {
			breaks = append(breaks, path+": package removed")
			continue
		}
		for _, change := range apidiff.Changes(released[path], current[path]).Changes {
			if !change.Compatible && names[subject(change.Message)] {
				breaks = append(breaks, path+": "+change.Message)
			}
		}
	}
	slices.Sort(breaks)
	return breaks
}

// subject returns the top-level name that a message of apidiff is about, such as T for "(*T).Close: removed".
func subject(message string) string {
	message = strings.TrimLeft(message, "(*")
	return message[:strings.IndexAny(message+":", ".):,[")]
}

// Declarations returns the top-level names that belong to the surface in a tree, by import path.
func (s Surface) Declarations(tree Tree) map[string]map[string]bool {
	w := walker{module: s.Module, found: map[string]map[string]bool{}}
	for _, path := range s.Packages {
		for _, name := range tree[path].Scope().Names() {
			w.declaration(tree[path].Scope().Lookup(name))
		}
	}
	for path, names := range s.Extra {
		for _, name := range names {
			w.declaration(tree[path].Scope().Lookup(name))
		}
	}
	return w.found
}

// walker collects the declarations of a module that are reachable through exported names.
type walker struct {
	module string
	found  map[string]map[string]bool
}

func (w walker) declaration(object types.Object) {
	if object == nil || !object.Exported() || object.Pkg() == nil {
		return
	}
	path := object.Pkg().Path()
	if !strings.HasPrefix(path, w.module+"/") || w.found[path][object.Name()] {
		return
	}
	if w.found[path] == nil {
		w.found[path] = map[string]bool{}
	}
	w.found[path][object.Name()] = true

	t := types.Unalias(object.Type())
	w.visit(t)
	if named, ok := t.(*types.Named); ok && named.Obj() == object {
		w.visit(named.Underlying())
		for method := range named.Methods() {
			w.member(method)
		}
	}
}

func (w walker) member(object types.Object) {
	if object.Exported() {
		w.visit(object.Type())
	}
}

func (w walker) visit(t types.Type) {
	switch t := t.(type) {
	case *types.Alias:
		w.declaration(t.Obj())
	case *types.Named:
		w.declaration(t.Obj())
		for argument := range t.TypeArgs().Types() {
			w.visit(argument)
		}
	case *types.Map:
		w.visit(t.Key())
		w.visit(t.Elem())
	case interface{ Elem() types.Type }: // pointers, slices, arrays and channels
		w.visit(t.Elem())
	case *types.Struct:
		for field := range t.Fields() {
			w.member(field)
		}
	case *types.Interface:
		for method := range t.Methods() {
			w.member(method)
		}
	case *types.Signature:
		w.visit(t.Params())
		w.visit(t.Results())
	case *types.Tuple:
		for variable := range t.Variables() {
			w.visit(variable.Type())
		}
	}
}
