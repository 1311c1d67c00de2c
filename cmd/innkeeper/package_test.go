package main

import (
	"debug/elf"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

var dist = flag.String("dist", "", "directory in which scripts/release left its files; without it they are not tested")

// outputOf runs a command that must succeed.
func outputOf(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// unpacked is the tree of a .deb, with its maintainer scripts beside it. Nothing is installed.
type unpacked struct{ root, control string }

func unpack(t *testing.T) unpacked {
	t.Helper()
	if *dist == "" {
		t.Skip("scripts/test packages builds the packages that this tests")
	}
	debs, _ := filepath.Glob(filepath.Join(*dist, "innkeeper_*_"+runtime.GOARCH+".deb"))
	if len(debs) != 1 {
		t.Fatalf("%s holds %d packages for %s, want one", *dist, len(debs), runtime.GOARCH)
	}
	u := unpacked{filepath.Join(t.TempDir(), "root"), filepath.Join(t.TempDir(), "control")}
	outputOf(t, exec.Command("dpkg-deb", "-x", debs[0], u.root))
	outputOf(t, exec.Command("dpkg-deb", "-e", debs[0], u.control))
	return u
}

// within moves the absolute paths of a text into the tree.
func (u unpacked) within(text string) string {
	return regexp.MustCompile(`/(etc|usr/bin|var/lib)/innkeeper`).ReplaceAllString(text, u.root+"$0")
}

// configure does what dpkg does after unpacking, within the tree.
func (u unpacked) configure(t *testing.T) (secret string) {
	t.Helper()
	cmd := exec.Command(filepath.Join(u.control, "postinst"), "configure")
	cmd.Env = append(os.Environ(), "DPKG_ROOT="+u.root)
	outputOf(t, cmd)
	return read(t, filepath.Join(u.root, "etc/innkeeper/root.secret"))
}

// TestPackageServes starts what the unit of the package starts, with the configuration of the package.
func TestPackageServes(t *testing.T) {
	u := unpack(t)
	secret := u.configure(t)
	if again := u.configure(t); len(secret) < 32 || again != secret {
		t.Errorf("secret %q, and %q after an upgrade", secret, again)
	}
	config := filepath.Join(u.root, "etc/innkeeper/innkeeper.yaml")
	if err := os.WriteFile(config, []byte(u.within(read(t, config))), 0o600); err != nil {
		t.Fatal(err)
	}
	unit := read(t, filepath.Join(u.root, "usr/lib/systemd/system/innkeeper.service"))
	start := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(unit)
	if start == nil {
		t.Fatalf("the unit starts nothing:\n%s", unit)
	}
	s := newSite(t, "") // for its free ports
	args := append(strings.Fields(u.within(start[1])),
		"--node.listen", s.client, "--node.admin_listen", s.admin, "--node.cluster_listen", s.cluster, "--node.gossip_listen", s.gossip)
	d := newSystemd(t)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+d.path)
	p := launch(t, cmd)
	p.ready(s)
	d.hears("READY=1")
	if got := s.answers(t, "main.root:"+secret); got != 200 {
		t.Errorf("the generated key gets %d", got)
	}
	p.cmd.Process.Signal(syscall.SIGTERM)
	d.hears("STOPPING=1")
	if <-p.done; p.cmd.ProcessState.ExitCode() != terminal.ExitOK {
		t.Errorf("stopped with %v", p.cmd.ProcessState)
	}
}

// TestPackageContents: the program needs no libraries and names its release, and upgrades keep the configuration.
func TestPackageContents(t *testing.T) {
	u := unpack(t)
	exe := filepath.Join(u.root, "usr/bin/innkeeper")
	f, err := elf.Open(exe)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			t.Error("the program is linked dynamically")
		}
	}
	version := regexp.MustCompile(`(?m)^Version: (.*)$`).FindStringSubmatch(read(t, filepath.Join(u.control, "control")))
	if version == nil {
		t.Fatal("the package has no version")
	}
	// Debian sorts 1.0.0~rc.1 before 1.0.0.
	if got, want := outputOf(t, exec.Command(exe, "--version")), "innkeeper "+strings.Replace(version[1], "~", "-", 1)+"\n"; !strings.HasPrefix(got, want) {
		t.Errorf("--version prints\n%swant %s", got, want)
	}
	if kept := read(t, filepath.Join(u.control, "conffiles")); !strings.Contains(kept, "/etc/innkeeper/innkeeper.yaml\n") {
		t.Errorf("an upgrade would replace the configuration; it keeps %q", kept)
	}
	if text := read(t, filepath.Join(u.root, "etc/needrestart/conf.d/innkeeper.conf")); !strings.Contains(text, `{override_rc}{qr(^innkeeper\.service$)} = 0;`) {
		t.Errorf("needrestart restarts all nodes that are upgraded; it is told\n%s", text)
	}
	if text := read(t, filepath.Join(u.root, "usr/share/doc/innkeeper/THIRD_PARTY_LICENSES")); !strings.Contains(text, "github.com/hashicorp/raft v") {
		t.Error("the licences of others are missing")
	}
	sums := exec.Command("sha256sum", "--check", "--strict", "SHA256SUMS")
	sums.Dir = *dist
	outputOf(t, sums)
	// GitHub renames files with other characters. Only the wheel of an untagged commit needs a plus sign, and it is not published.
	published := regexp.MustCompile(`^\w+  ([\w.-]+|[\w.-]+\.dev0\+[\w.-]+\.whl)\n$`)
	for line := range strings.Lines(read(t, filepath.Join(*dist, "SHA256SUMS"))) {
		if !published.MatchString(line) {
			t.Errorf("the download would have another name than in SHA256SUMS: %s", line)
		}
	}
}

// TestPackageUnit has systemd check the unit.
func TestPackageUnit(t *testing.T) {
	u := unpack(t)
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("there is no systemd-analyze")
	}
	for _, name := range []string{"innkeeper.service", "innkeeper-backup.service"} {
		verifyUnit(t, name, u.within(read(t, filepath.Join(u.root, "usr/lib/systemd/system", name))))
	}
}

func verifyUnit(t *testing.T, name, text string) {
	unit := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(unit, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("systemd-analyze", "verify", unit).CombinedOutput()
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, name) { // others are about units of this machine
			t.Errorf("%s", line)
		}
	}
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
