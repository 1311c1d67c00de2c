//go:build integration

package examples

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// TestREADME types the README's commands for a node, a worker and a subscriber into three shells, in the root of the repository and with the
// default ports. scripts/sdk/readme.test.mjs runs the README's other examples.
func TestREADME(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the program once more")
	}
	t.Parallel()
	needDefaultPorts(t)
	// Building may take longer than patience. Afterwards, the README's build command has nothing left to do.
	if out, err := shellIn("../..", "scripts/build").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	followREADME(t, "../..", readmeCommands(t, "../.."))
}

func needDefaultPorts(t *testing.T) {
	t.Helper()
	for _, port := range []string{"8080", "8180"} {
		l, err := net.Listen("tcp", "127.0.0.1:"+port)
		if err != nil {
			t.Skipf("the default ports must be free: %v", err)
		}
		l.Close()
	}
}

// readmeCommands returns the commands for the node, the worker and the subscriber from the README in dir.
func readmeCommands(t *testing.T, dir string) (commands [3]string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(dir, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	for i, text := range []string{"innkeeper dev", "innkeeper work", "innkeeper subscribe clock:"} {
		found := slices.IndexFunc(blocks, func(block []string) bool { return strings.Contains(block[1], text) })
		if found < 0 {
			t.Fatalf("the README has no command with %q", text)
		}
		commands[i] = blocks[found][1]
	}
	return commands
}

// shellIn returns a command without the variables that would select another cluster.
func shellIn(dir, script string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir = dir
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(v string) bool { return strings.HasPrefix(v, "INNKEEPER_") })
	return cmd
}

// followREADME runs the commands in dir, and checks that a subscriber starts and stops the job. The node runs until the test ends.
func followREADME(t *testing.T, dir string, commands [3]string) {
	t.Helper()
	terminal := func(block int) (e *example, interrupt func()) {
		e, cmd := &example{t: t}, shellIn(dir, commands[block])
		e.start(cmd)
		return e, func() { syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	}
	node, _ := terminal(0)
	node.untilMatch("is ready")
	worker, _ := terminal(1)
	worker.untilMatch("connected to worker group")
	subscriber, interrupt := terminal(2)
	worker.untilMatch("clock:berlin: starting")
	for range 2 {
		subscriber.untilMatch(`\d\d:\d\d:\d\d .*\b20\d\d\b|\b20\d\d \d\d:\d\d:\d\d`) // the output of date
	}
	interrupt()
	worker.untilMatch("clock:berlin: stopped, because the channel was vacated")
}
