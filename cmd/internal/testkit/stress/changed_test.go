package main

import (
	"strings"
	"testing"
)

func TestChangedTests(t *testing.T) {
	const (
		helpers = "package p\ntype world struct{}\nfunc (*world) step() int { return 1 }\nfunc start() *world { return nil }\nvar cases = []int{1}\n"
		tests   = "package p\nfunc TestMain() { start() }\nfunc TestWorld() { start().step() }\nfunc TestTable() { _ = cases }\nfunc TestPlain() {}\n"
	)
	edit := func(old, replacement string) map[string]string {
		return map[string]string{"a_test.go": strings.Replace(helpers, old, replacement, 1), "b_test.go": strings.Replace(tests, old, replacement, 1)}
	}
	for name, c := range map[string]struct {
		after map[string]string
		want  string
	}{
		"a comment":      {edit("func TestPlain", "// TestPlain is plain.\nfunc TestPlain"), ""},
		"a moved test":   {map[string]string{"c_test.go": tests, "d_test.go": helpers}, ""},
		"a deleted test": {edit("func TestPlain() {}", ""), ""},
		"a new test":     {edit("func TestPlain", "func TestNew() {}\nfunc TestPlain"), "TestNew"},
		"a changed test": {edit("TestPlain() {}", "TestPlain() { println() }"), "TestPlain"},
		"a new row":      {edit("{1}", "{1, 2}"), "TestTable"},
		"a method of a type that a helper returns": {edit("return 1", "return 2"), "TestWorld"},
	} {
		got, err := changedTests(edit("", ""), c.after)
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q and the error %v, want %q", name, got, err, c.want)
		}
	}
	if got, err := changedTests(nil, edit("", "")); err != nil || len(got) != 3 {
		t.Errorf("a new package: got %q and the error %v, want its three tests", got, err)
	}
	if _, err := changedTests(nil, edit("func Test", "fun Test")); err == nil || !strings.Contains(err.Error(), "b_test.go") {
		t.Errorf("a syntax error gives %v, want an error that names the file", err)
	}
}
