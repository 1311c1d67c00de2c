package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"
)

// declaration is what the test files of one package declare under one name. Methods belong to their receiver's type.
type declaration struct {
	text   string          // without comments between declarations
	uses   map[string]bool // all identifiers in it
	isTest bool
}

// declarations parses test files, given by name, and indexes what they declare.
func declarations(files map[string]string) (map[string]*declaration, error) {
	all := map[string]*declaration{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text := files[name]
		file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		add := func(name string, node ast.Node) *declaration {
			if all[name] == nil {
				all[name] = &declaration{uses: map[string]bool{}}
			}
			d := all[name]
			d.text += text[node.Pos()-file.FileStart : node.End()-file.FileStart]
			for n := range ast.Preorder(node) {
				if id, ok := n.(*ast.Ident); ok {
					d.uses[id.Name] = true
				}
			}
			return d
		}
		for _, decl := range file.Decls {
			switch decl := decl.(type) {
			case *ast.FuncDecl:
				if name := decl.Name.Name; decl.Recv == nil {
					add(name, decl).isTest = strings.HasPrefix(name, "Test") && name != "TestMain"
				} else {
					add(receiverType(decl), decl)
				}
			case *ast.GenDecl:
				for _, spec := range decl.Specs {
					switch spec := spec.(type) {
					case *ast.TypeSpec:
						add(spec.Name.Name, spec)
					case *ast.ValueSpec:
						for _, id := range spec.Names {
							add(id.Name, spec)
						}
					}
				}
			}
		}
	}
	delete(all, "_")
	return all, nil
}

func receiverType(method *ast.FuncDecl) string {
	for n := range ast.Preorder(method.Recv.List[0].Type) {
		if id, ok := n.(*ast.Ident); ok {
			return id.Name
		}
	}
	return ""
}

// changedTests returns the tests that are new or changed, or that use a helper, type or table that is. It compares the test files of one
// package. A test that has only moved to another file is unchanged.
func changedTests(before, after map[string]string) ([]string, error) {
	old, err := declarations(before)
	if err != nil {
		return nil, err
	}
	current, err := declarations(after)
	if err != nil {
		return nil, err
	}
	var changed, tests []string
	for name, d := range current {
		if old[name] == nil || old[name].text != d.text {
			changed = append(changed, name)
		}
	}
	for len(changed) > 0 {
		name := changed[0]
		changed = changed[1:]
		d := current[name]
		if d == nil {
			continue
		}
		delete(current, name)
		if d.isTest {
			tests = append(tests, name)
		}
		for user, u := range current {
			if u.uses[name] {
				changed = append(changed, user)
			}
		}
	}
	slices.Sort(tests)
	return tests, nil
}
