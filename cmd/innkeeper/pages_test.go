package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// page is a page of the manual whose files and commands are tried as printed.
type page struct {
	t    *testing.T
	text string
}

func openPage(t *testing.T, name string) page {
	return page{t, read(t, filepath.Join("..", "..", "docs", name))}
}

// after leaves out what is before a text.
func (p page) after(text string) page {
	p.t.Helper()
	_, rest, ok := strings.Cut(p.text, text)
	if !ok {
		p.t.Fatalf("the page has no %q", text)
	}
	return page{p.t, rest}
}

// block is the first block of a language, without its indentation.
func (p page) block(language string) string {
	p.t.Helper()
	m := regexp.MustCompile("(?ms)^( *)```" + language + "\n(.*?)^ *```$").FindStringSubmatch(p.text)
	if m == nil {
		p.t.Fatalf("no block of %s", language)
	}
	return regexp.MustCompile("(?m)^"+m[1]).ReplaceAllString(m[2], "")
}

// shell runs a block where clients are. Programs that this machine lacks, or that would change it, are replaced by functions.
func (n lan) shell(t *testing.T, dir, functions, block string) string {
	t.Helper()
	cmd := exec.Command(tool(t, "nsenter"), "--net=/run/netns/"+n.hub, "--", "bash", "-euo", "pipefail", "-c", functions+"\n"+block)
	cmd.Dir = dir
	return outputOf(t, cmd)
}

// publish forwards an address of the hub to one of a host, as a container engine publishes a port.
func (n lan) publish(t *testing.T, from, to string) {
	t.Helper()
	var l net.Listener
	err := within(n.hub, func() (err error) {
		l, err = net.Listen("tcp", from)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go n.forward(client, to)
		}
	}()
}

func (n lan) forward(client net.Conn, to string) {
	defer client.Close()
	var server net.Conn
	if within(n.hub, func() (err error) {
		server, err = net.DialTimeout("tcp", to, patience)
		return err
	}) != nil {
		return
	}
	go func() {
		io.Copy(server, client)
		server.(*net.TCPConn).CloseWrite()
	}()
	io.Copy(client, server)
	server.Close()
}

// enter is the shell command that runs the rest of its line beside process 1 of a box.
func (b box) enter(p *process) string {
	return fmt.Sprintf("env -i %s nsenter --target %d --mount --net --pid --root --wd --setuid %s --setgid %s --",
		strings.Join(b.env, " "), p.cmd.Process.Pid, strings.Split(b.user, ":")[0], strings.Split(b.user, ":")[1])
}

// TestPackageContainersPage runs the Compose file of docs/deploy/containers.md without Compose: three containers of the image with the
// names, variables, volumes and ports that it gives them.
func TestPackageContainersPage(t *testing.T) {
	img := imageOf(t, runtime.GOARCH)
	n := newLAN(t, 3)
	section := openPage(t, "deploy/containers.md").after("## Three nodes with Compose")
	dir := img.volume(t)
	n.shell(t, dir, "", section.block("sh"))
	dir = filepath.Join(dir, "innkeeper")
	section = section.after("Save this as `config/innkeeper.yaml`")
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("config/innkeeper.yaml", section.block("yaml"))
	section = section.after("Save this as `compose.yaml`")
	var file struct {
		Services map[string]struct {
			Hostname       string
			Environment    map[string]string
			Ports, Volumes []string
		}
		Volumes map[string]any
	}
	if err := yaml.Unmarshal([]byte(section.block("yaml")), &file); err != nil || len(file.Services) != len(n.hosts) {
		t.Fatalf("%d services, %v", len(file.Services), err)
	}
	names := &strings.Builder{}
	for i := range n.hosts {
		fmt.Fprintf(names, "%s n%d\n", addressOf(i), i+1)
	}
	write("hosts", names.String())

	docker := "docker() {\n  [ \"$1 $2\" = 'compose exec' ] || return 0\n  case $3 in\n"
	var boxes []box
	var running []*process
	for i, host := range n.hosts {
		name := fmt.Sprintf("n%d", i+1)
		service, ok := file.Services[name]
		if !ok {
			t.Fatalf("no service %s", name)
		}
		b := img.box(img.unpack(t), host)
		b.env = append(b.env[:len(b.env):len(b.env)], "HOSTNAME="+service.Hostname)
		for key, value := range service.Environment {
			b.env = append(b.env, key+"="+value)
		}
		b.mounts = append(b.mounts, boxMount{source: filepath.Join(dir, "hosts"), target: "/etc/hosts"})
		for _, volume := range service.Volumes {
			part := strings.Split(volume, ":")
			if _, named := file.Volumes[part[0]]; named {
				b.mounts = append(b.mounts, boxMount{img.volume(t), part[1], true})
			} else {
				b.mounts = append(b.mounts, boxMount{filepath.Join(dir, part[0]), part[1], len(part) < 3})
			}
		}
		for _, port := range service.Ports {
			at := strings.LastIndex(port, ":")
			from := port[:at]
			if !strings.Contains(from, ":") {
				from = ":" + from
			}
			n.publish(t, from, addressOf(i)+port[at:])
		}
		p := b.start(t, img.command()...)
		docker += fmt.Sprintf("  %s) %s \"${@:4}\" ;;\n", name, b.enter(p))
		boxes, running = append(boxes, b), append(running, p)
	}
	for i, b := range boxes {
		b.healthy(t, running[i])
	}
	out := n.shell(t, dir, docker+"  esac\n}", section.after("Start the cluster").block("sh"))
	if strings.Count(out, " alive ") != 3 || !strings.Contains(out, `"data":"hello"`) {
		t.Errorf("the commands of the page print\n%s", out)
	}
	for _, p := range running {
		p.stops()
	}
}

// TestPackageSystemdPage installs the package on three hosts as docs/deploy/systemd.md does, and starts what its unit starts.
func TestPackageSystemdPage(t *testing.T) {
	n := newLAN(t, 3)
	section := openPage(t, "deploy/systemd.md").after("## Three hosts")
	const service = "65532:65532" // stands for the user that the package makes
	var hosts []unpacked
	for range n.hosts {
		u := unpack(t)
		outputOf(t, exec.Command("chgrp", "-R", strings.Split(service, ":")[1], filepath.Join(u.root, "etc/innkeeper")))
		u.configure(t)
		hosts = append(hosts, u)
	}
	// What the page does to another host is done to that one's tree.
	functions := "sudo() { \"$@\"; }\napt() { :; }\nsystemctl() { :; }\nssh() {\n  local to\n  case $1 in\n"
	for i, u := range hosts {
		functions += fmt.Sprintf("  root@%s) to=%s ;;\n", addressOf(i), u.root)
	}
	functions += fmt.Sprintf("  *) return 255 ;;\n  esac\n  shift\n  \"${@//%s/$to}\"\n}", strings.ReplaceAll(hosts[0].root, "/", `\/`))

	each := section.after("install the package").block("sh")
	for i, u := range hosts {
		n.shell(t, t.TempDir(), functions, u.within(strings.ReplaceAll(each, addressOf(0), addressOf(i))))
	}
	first := hosts[0]
	functions += fmt.Sprintf("\ninnkeeper() { %s/usr/bin/innkeeper \"$@\"; }", first.root)
	functions += fmt.Sprintf("\nchgrp() { command chgrp \"$1\" %s \"${@:3}\"; }", strings.Split(service, ":")[1])
	n.shell(t, t.TempDir(), functions, first.within(section.after("generate the configuration").block("sh")))
	config := filepath.Join(first.root, "etc/innkeeper/innkeeper.yaml")
	if err := os.WriteFile(config, []byte(strings.ReplaceAll(read(t, config), first.root, "")), 0o640); err != nil {
		t.Fatal(err)
	}
	n.shell(t, t.TempDir(), functions, first.within(section.after("copy the configuration").block("sh")))

	unit := read(t, filepath.Join(first.root, "usr/lib/systemd/system/innkeeper.service"))
	start := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(unit)
	var boxes []box
	var running []*process
	for i, u := range hosts {
		state := filepath.Join(u.root, "var/lib/innkeeper")
		outputOf(t, exec.Command("mkdir", "-p", state))
		outputOf(t, exec.Command("chown", service, state))
		for d := u.root; d != "/tmp" && d != "/"; d = filepath.Dir(d) {
			if err := os.Chmod(d, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		b := box{network: n.hosts[i], root: u.root, user: service, env: []string{"PATH=/usr/bin:/bin", "INNKEEPER_CONFIG=/etc/innkeeper/innkeeper.yaml"}}
		b.env = append(b.env, strings.Fields(read(t, filepath.Join(u.root, "etc/innkeeper/environment")))...)
		b.mounts = []boxMount{{state, "/var/lib/innkeeper", true}}
		boxes, running = append(boxes, b), append(running, b.start(t, strings.Fields(start[1])...))
	}
	for i, b := range boxes {
		b.healthy(t, running[i])
	}
	out := n.shell(t, t.TempDir(), functions, first.within(section.after("look at the cluster").block("sh")))
	if strings.Count(out, " alive ") != 3 || !strings.Contains(out, `"data":"hello"`) {
		t.Errorf("the commands of the page print\n%s", out)
	}
	for _, p := range running {
		p.stops()
	}
}
