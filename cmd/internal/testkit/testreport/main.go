// Command testreport reads the output of "go test -json", and prints what "go test" would have printed. That output names no skipped
// tests, so it also appends "TEST<tab>REASON" for each of them to the file that SKIPPED_TESTS names. Its arguments are those of "go test".
package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
)

// event is a line of the input; see "go doc test2json".
type event struct{ Action, Package, Test, Output string }

// test is the output of one test or subtest.
type test struct {
	name   string
	result string // its line "--- FAIL: ..."
	log    []string
}

// suite is the output of a package that has not ended. Packages run concurrently, so each is printed at its end.
type suite struct {
	tests []*test  // those that have failed or not ended, in the order in which they began
	stray []string // what was printed, not logged, during other tests; a report of the race detector can be among it
	log   []string
}

type report struct {
	out, skipped io.Writer
	verbose      bool
	suites       map[string]*suite
}

var (
	logPrefix  = regexp.MustCompile(`^ +\S+\.go:\d+: `) // package testing puts this before each message
	resultLine = regexp.MustCompile(`^ *--- (PASS|FAIL|SKIP): `)
)

// isLogged reports whether a line begins or continues a message of package testing.
func isLogged(line string) bool {
	return logPrefix.MatchString(line) || strings.HasPrefix(line, "        ")
}

func main() {
	skipped, err := os.OpenFile(cmp.Or(os.Getenv("SKIPPED_TESTS"), os.DevNull), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666)
	if err == nil {
		r := report{out: os.Stdout, skipped: skipped, verbose: slices.Contains(os.Args[1:], "-v"), suites: map[string]*suite{}}
		err = errors.Join(r.read(os.Stdin), skipped.Close())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func (r *report) read(input io.Reader) error {
	lines := bufio.NewScanner(input)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			e = event{Output: lines.Text() + "\n"}
		}
		if err := r.add(e); err != nil {
			return err
		}
	}
	for _, s := range r.suites { // the go command was interrupted
		r.print(s, true)
	}
	return lines.Err()
}

func (r *report) add(e event) error {
	if strings.HasPrefix(e.Output, "--- ") {
		e.Output = strings.Repeat("    ", strings.Count(e.Test, "/")) + e.Output // -json omits the indentation of subtests
	}
	fromBuild := e.Package == ""
	if fromBuild || r.verbose {
		fmt.Fprint(r.out, e.Output)
	}
	if fromBuild {
		return nil
	}
	s := r.suites[e.Package]
	if s == nil {
		s = &suite{}
		r.suites[e.Package] = s
	}
	if e.Test != "" {
		return r.addToTest(s, e)
	}
	switch e.Action {
	case "output":
		s.log = append(s.log, e.Output)
	case "pass", "fail", "skip":
		r.print(s, e.Action == "fail")
		delete(r.suites, e.Package)
	}
	return nil
}

func (r *report) addToTest(s *suite, e event) error {
	i := slices.IndexFunc(s.tests, func(t *test) bool { return t.name == e.Test })
	if i < 0 {
		i = len(s.tests)
		s.tests = append(s.tests, &test{name: e.Test})
	}
	t := s.tests[i]
	if e.Action == "pass" || e.Action == "skip" {
		s.tests = slices.Delete(s.tests, i, i+1)
		s.stray = append(s.stray, slices.DeleteFunc(slices.Clone(t.log), isLogged)...)
	}
	switch {
	case e.Action == "skip":
		_, err := fmt.Fprintf(r.skipped, "%s.%s\t%s\n", strings.TrimPrefix(e.Package, "innkeeper/"), e.Test, t.lastMessage())
		return err
	case resultLine.MatchString(e.Output):
		t.result = e.Output
	case !strings.HasPrefix(e.Output, "=== "):
		t.log = append(t.log, e.Output)
	}
	return nil
}

// lastMessage returns the first line of the test's last message, which for a skipped test is the reason.
func (t *test) lastMessage() string {
	for _, line := range slices.Backward(t.log) {
		if prefix := logPrefix.FindString(line); prefix != "" {
			return strings.Join(strings.Fields(line[len(prefix):]), " ")
		}
	}
	return ""
}

// print prints the output of a failed package, or only the last line of any other.
func (r *report) print(s *suite, failed bool) {
	if r.verbose {
		return
	}
	if !failed {
		fmt.Fprint(r.out, strings.Join(s.log[max(len(s.log)-1, 0):], ""))
		return
	}
	fmt.Fprint(r.out, strings.Join(s.stray, ""))
	for _, t := range s.tests {
		fmt.Fprint(r.out, t.result, strings.Join(t.log, ""))
	}
	fmt.Fprint(r.out, strings.Join(s.log, ""))
}
