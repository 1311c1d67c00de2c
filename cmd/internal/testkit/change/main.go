// Command change selects the tests that a change needs before it is merged. Run it as "scripts/test change".
//
// It reads the changed paths from standard input, and prints three lines: the steps, the packages for the race detector, and the
// directories whose planted bugs must be checked.
package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "change:", err)
		os.Exit(1)
	}
}

func run() error {
	paths, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	imports, err := listImports()
	if err != nil {
		return err
	}
	s := selectTests(strings.FieldsFunc(string(paths), func(r rune) bool { return r == '\n' || r == '\r' }), imports)
	_, err = fmt.Printf("%s\n%s\n%s\n", strings.Join(s.steps, " "), strings.Join(s.raced, " "), strings.Join(s.changed, ","))
	return err
}

// listImports returns the imports of each package of the module, including those of its tests.
func listImports() (map[string][]string, error) {
	list := exec.Command("go", "list", "-tags", "integration", "-f", `{{.ImportPath}} {{join .Imports " "}} {{join .TestImports " "}} {{join .XTestImports " "}}`, "./...")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	imports := map[string][]string{}
	for line := range strings.Lines(string(out)) {
		fields := strings.Fields(line)
		imports[fields[0]] = fields[1:]
	}
	return imports, nil
}
