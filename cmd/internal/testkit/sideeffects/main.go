// Command sideeffects reports if and switch statements in the given Go files that hide a side effect before their condition. That place may only
// declare variables, as in "if err := f(); err != nil".
package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
)

func main() {
	flag.Parse()
	files, status := token.NewFileSet(), 0
	for _, name := range flag.Args() {
		file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		for _, statement := range hidden(file) {
			fmt.Printf("%s: a side effect is hidden before a condition; move it to its own line\n", files.Position(statement.Pos()))
			status = 1
		}
	}
	os.Exit(status)
}

// hidden returns the initializers of if and switch statements that are not declarations.
func hidden(file *ast.File) (found []ast.Stmt) {
	for node := range ast.Preorder(file) {
		var initializer ast.Stmt
		switch statement := node.(type) {
		case *ast.IfStmt:
			initializer = statement.Init
		case *ast.SwitchStmt:
			initializer = statement.Init
		case *ast.TypeSwitchStmt:
			initializer = statement.Init
		}
		if assignment, ok := initializer.(*ast.AssignStmt); initializer != nil && (!ok || assignment.Tok != token.DEFINE) {
			found = append(found, initializer)
		}
	}
	return found
}
