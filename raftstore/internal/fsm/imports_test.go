package fsm

import (
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// allowedImports perform no I/O, read no clock and draw no random numbers. Adding time, os, math/rand or Raft would let nodes compute
// different states from the same log.
var allowedImports = []string{
	"bufio", "bytes", "cmp", "container/heap", "encoding/binary", "errors", "fmt", "hash/crc32", "io", "iter", "maps", "math", "slices",
	"sort", "strconv", "strings", "unsafe", "github.com/cespare/xxhash/v2", "github.com/google/btree",
	"innkeeper/channel/event", "innkeeper/actor/std/keyset", "innkeeper/cluster/protocol", "innkeeper/cluster/ring",
	"innkeeper/cluster/wire", "innkeeper/raftstore/workers",
}

// forbiddenImports returns the imports of a file that are not allowed. src is the text, or nil to read the file.
func forbiddenImports(t *testing.T, file string, src any) (found []string) {
	tree, err := parser.ParseFile(token.NewFileSet(), file, src, parser.ImportsOnly)
	if err != nil {
		t.Fatal(err)
	}
	for _, spec := range tree.Imports {
		if path, _ := strconv.Unquote(spec.Path.Value); !slices.Contains(allowedImports, path) {
			found = append(found, path)
		}
	}
	return found
}

func TestImportsAreDeterministic(t *testing.T) {
	files, _ := filepath.Glob("*.go")
	if !slices.Contains(files, "state.go") {
		t.Fatalf("found only %q", files)
	}
	for _, file := range files {
		if found := forbiddenImports(t, file, nil); len(found) > 0 && !strings.HasSuffix(file, "_test.go") {
			t.Errorf("%s imports %q; pass times and other inputs in the command instead", file, found)
		}
	}
	planted := `package fsm; import ("fmt"; clock "time"; "os"; "github.com/hashicorp/raft")`
	if found := forbiddenImports(t, "planted.go", planted); !slices.Equal(found, []string{"time", "os", "github.com/hashicorp/raft"}) {
		t.Errorf("the check found %q in a file with three forbidden imports", found)
	}
}
