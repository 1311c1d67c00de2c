//go:build integration && linux

package firstcluster

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/process"
)

const (
	repository = "../../../.."
	patience   = time.Minute
)

// host is a machine with the package installed. Its /etc/innkeeper and /var/lib/innkeeper are below dir, and it has two loopback
// addresses: one in place of its own 127.0.0.1, and one in place of its address on the network.
type host struct {
	t            *testing.T
	dir, program string
	local, ip    string
	paths        *strings.Replacer
	ports        []int
	running      *process.Process
	listens      string // local or ip
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// install returns three hosts on which the package's script has generated the secrets.
func install(t *testing.T, program string) []*host {
	ports := must(process.FreePorts(4))
	hosts := make([]*host, 3)
	for i := range hosts {
		h := &host{t: t, dir: t.TempDir(), program: program, ports: ports, local: fmt.Sprint("127.0.1.", i+1), ip: fmt.Sprint("127.0.2.", i+1)}
		h.paths = strings.NewReplacer("/etc/", h.dir+"/etc/", "/var/", h.dir+"/var/", "127.0.0.1", h.local, "10.0.0.", "127.0.2.", "${NODE_ADDRESS}", h.ip,
			":8080", fmt.Sprint(":", ports[0]), ":8180", fmt.Sprint(":", ports[1]), ":7900", fmt.Sprint(":", ports[2]), ":7910", fmt.Sprint(":", ports[3]))
		h.write("innkeeper.yaml", h.paths.Replace(string(must(os.ReadFile(repository+"/packaging/innkeeper.yaml")))))
		script := exec.Command("sh", repository+"/packaging/postinstall.sh")
		script.Env = append(os.Environ(), "DPKG_ROOT="+h.dir)
		must(script.Output())
		hosts[i], h.listens = h, h.local
		t.Cleanup(func() {
			h.stop(syscall.SIGKILL)
			if t.Failed() {
				t.Logf("log of %s:\n%s", h.ip, h.log())
			}
		})
	}
	return hosts
}

func (h *host) etc(name string) string  { return filepath.Join(h.dir, "etc/innkeeper", name) }
func (h *host) read(name string) string { return string(must(os.ReadFile(h.etc(name)))) }

func (h *host) write(name, text string) {
	must(0, os.MkdirAll(h.etc("secrets"), 0o700))
	must(0, os.WriteFile(h.etc(name), []byte(text), 0o600))
}

func (h *host) log() string {
	text, _ := os.ReadFile(filepath.Join(h.dir, "log")) // missing before the first start
	return string(text)
}

// generate follows step 2 of the manual with a host's program and API key. It returns the file, with the manual's paths, and the secrets.
func (h *host) generate() (file string, secrets map[string]string) {
	manual := string(must(os.ReadFile(repository + "/docs/deploy/systemd.md")))
	flags := regexp.MustCompile(`sudo innkeeper config init \S+ (.*--host .*)`).FindStringSubmatch(manual)[1]
	dir := h.t.TempDir()
	run(h.t, dir, append([]string{h.program, "config", "init", dir + "/innkeeper.yaml"}, strings.Fields(flags)...)...)
	secrets = map[string]string{}
	for _, entry := range must(os.ReadDir(dir + "/secrets")) {
		secrets[entry.Name()] = string(must(os.ReadFile(dir + "/secrets/" + entry.Name())))
	}
	secrets["root"] = h.read("root.secret")
	return strings.ReplaceAll(string(must(os.ReadFile(dir+"/innkeeper.yaml"))), dir, "/etc/innkeeper"), secrets
}

// configure follows steps 2 and 3 of the manual. It leaves out the lines of the file that contain one of forgotten.
func configure(hosts []*host, forgotten ...string) {
	file, secrets := hosts[0].generate()
	for _, word := range forgotten {
		file = regexp.MustCompile("(?m)^.*"+word+".*\n").ReplaceAllString(file, "")
	}
	for _, h := range hosts {
		h.write("innkeeper.yaml", h.paths.Replace(file))
		for name, secret := range secrets {
			h.write("secrets/"+name, secret)
		}
		h.listens = h.ip
	}
}

func (h *host) stop(signal syscall.Signal) {
	if h.running != nil {
		h.running.Signal(signal)
		<-h.running.Exited()
	}
}

// restart is "systemctl restart --no-block innkeeper" on some hosts.
func restart(hosts ...*host) {
	for _, h := range hosts {
		h.stop(syscall.SIGTERM)
	}
	for _, h := range hosts {
		h.running = must(process.Start(filepath.Join(h.dir, "log"), h.program, "serve", "--config", h.etc("innkeeper.yaml")))
	}
}

// await repeats a command until it exits with a code and prints all parts.
func (h *host) await(command string, code int, parts ...string) {
	h.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(300 * time.Millisecond) { // another process cannot announce its state
		cmd := exec.Command(h.program, append(strings.Fields(command), "--admin", fmt.Sprint(h.listens, ":", h.ports[1]))...)
		cmd.Env = []string{"HOME=" + h.dir}
		if h.listens == h.ip {
			cmd.Env = append(cmd.Env, "INNKEEPER_ADMIN_TOKEN_FILE="+h.etc("secrets/admin"))
		}
		out, _ := cmd.CombinedOutput()
		ok := cmd.ProcessState.ExitCode() == code
		for _, part := range parts {
			ok = ok && strings.Contains(string(out), part)
		}
		if ok {
			return
		}
		if err := h.running.Alive(); err != nil || time.Now().After(deadline) {
			h.t.Fatalf("innkeeper %s on %s: want exit code %d and %q, got %v (%v):\n%s", command, h.ip, code, parts, cmd.ProcessState, err, out)
		}
	}
}

// messages publishes a body on the manual's channel, or reads the channel's history if body is empty.
func (h *host) messages(body string) string {
	h.t.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	r := must(http.NewRequest(method, fmt.Sprintf("http://%s:%d/channels/chat:hello/messages", h.listens, h.ports[0]), strings.NewReader(body)))
	r.SetBasicAuth("main.root", h.read("secrets/root"))
	r.Header.Set("Content-Type", "application/json")
	response := must(process.Web.Do(r))
	defer response.Body.Close()
	text := string(must(io.ReadAll(response.Body)))
	if response.StatusCode/100 != 2 {
		h.t.Fatalf("%s %s: %s %s", method, r.URL, response.Status, text)
	}
	return text
}

func awaitReady(hosts ...*host) {
	for _, h := range hosts {
		h.t.Helper()
		h.await("health", 0)
	}
}

// expectOneCluster follows step 5 of the manual.
func expectOneCluster(t *testing.T, hosts []*host) {
	t.Helper()
	awaitReady(hosts...)
	for _, h := range hosts {
		h.await("status", 0, "healthy", "3 alive")
	}
	greeting := fmt.Sprint("hello ", time.Now().UnixNano())
	hosts[0].messages(`{"data":"` + greeting + `"}`)
	if got := hosts[2].messages(""); !strings.Contains(got, greeting) {
		t.Fatalf("the message did not reach the third host: %s", got)
	}
}

func (h *host) awaitLog(text string) {
	h.t.Helper()
	for deadline := time.Now().Add(patience); !strings.Contains(h.log(), text); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			h.t.Fatalf("%s has not logged %q", h.ip, text)
		}
	}
}
