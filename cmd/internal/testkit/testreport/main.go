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
	name     string
	parent   *test
	subtests []*test // those that have failed or not ended
	result   string  // its line "--- FAIL: ..."
	log      []string
}

// suite is the output of a package that has not ended. Packages run concurrently, so each is printed at its end.
type suite struct {
	root   test             // its subtests are the top-level tests, and its log is the output of the package itself
	latest map[string]*test // the latest run of each test that has failed or not ended; -count and -cpu repeat names
	stray  []string         // what was printed, not logged, during other tests; a report of the race detector can be among it
}

type report struct {
	out, skipped io.Writer
	verbose      bool
	suites       map[string]*suite
}

var (
	logPrefix    = regexp.MustCompile(`^ +\S+\.go:\d+: `) // package testing puts this before each message
	resultLine   = regexp.MustCompile(`^ *--- (?:PASS|FAIL|SKIP): (\S+) `)
	progressLine = regexp.MustCompile(`^=== (?:RUN|PAUSE|CONT|NAME) `)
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
		s = &suite{latest: map[string]*test{}}
		r.suites[e.Package] = s
	}
	if e.Test != "" {
		return r.addToTest(s, e)
	}
	switch e.Action {
	case "output":
		s.root.log = append(s.root.log, e.Output)
	case "pass", "fail", "skip":
		r.print(s, e.Action == "fail")
		delete(r.suites, e.Package)
	}
	return nil
}

func (r *report) addToTest(s *suite, e event) error {
	t := s.latest[e.Test]
	if t == nil || e.Action == "run" {
		t = s.begin(e.Test)
	}
	if e.Action == "pass" || e.Action == "skip" {
		s.discard(t)
	}
	// A test's output can quote the results of other tests, such as those of a child process.
	result := resultLine.FindStringSubmatch(e.Output)
	isOwnResult := result != nil && result[1] == t.name
	switch {
	case e.Action == "skip":
		_, err := fmt.Fprintf(r.skipped, "%s.%s\t%s\n", strings.TrimPrefix(e.Package, "innkeeper/"), e.Test, t.lastMessage())
		return err
	case isOwnResult:
		t.result = e.Output
	case !progressLine.MatchString(e.Output):
		t.log = append(t.log, e.Output)
	}
	return nil
}

// begin adds a run of a test below its parent. The name of a subtest can itself contain slashes.
func (s *suite) begin(name string) *test {
	t := &test{name: name, parent: &s.root}
	for i, c := range name {
		if c == '/' {
			t.parent = cmp.Or(s.latest[name[:i]], t.parent)
		}
	}
	t.parent.subtests = append(t.parent.subtests, t)
	s.latest[name] = t
	return t
}

// discard forgets a test that has not failed, except for what it has printed and for any subtests that remain.
func (s *suite) discard(t *test) {
	i := slices.Index(t.parent.subtests, t)
	t.parent.subtests = slices.Replace(t.parent.subtests, i, i+1, t.subtests...)
	for _, subtest := range t.subtests {
		subtest.parent = t.parent
	}
	delete(s.latest, t.name)
	s.stray = append(s.stray, slices.DeleteFunc(slices.Clone(t.log), isLogged)...)
}

// print prints the result and the output of a test, followed by those of its subtests.
func (t *test) print(out io.Writer) {
	fmt.Fprint(out, t.result, strings.Join(t.log, ""))
	for _, subtest := range t.subtests {
		subtest.print(out)
	}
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
		fmt.Fprint(r.out, strings.Join(s.root.log[max(len(s.root.log)-1, 0):], ""))
		return
	}
	fmt.Fprint(r.out, strings.Join(s.stray, ""))
	for _, t := range s.root.subtests {
		t.print(r.out)
	}
	fmt.Fprint(r.out, strings.Join(s.root.log, ""))
}
