package main

import (
	"go/parser"
	"go/token"
	"testing"
)

func TestHidden(t *testing.T) {
	for statement, want := range map[string]int{
		"if delete(m, id); ok {}":            1,
		"if n++; n > 3 {}":                   1,
		"if n += 2; n > 3 {}":                1,
		"if s.err = f(); s.err != nil {}":    1,
		"if ok {} else if c <- 1; done {}":   1,
		"switch f(); {}":                     1,
		"switch f(); v.(type) {}":            1,
		"go func() { if <-c; ok {} }()":      1,
		"if err := f(); err != nil {}":       0,
		"switch v := x.(type) {}":            0,
		"for i = 0; i < 3; i++ { if ok {} }": 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() { "+statement+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(hidden(file)); got != want {
			t.Errorf("%s: %d findings, want %d", statement, got, want)
		}
	}
}
