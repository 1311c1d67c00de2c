package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"debug/elf"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// image is the container image of one architecture, as docker load reads it.
type image struct {
	Architecture string
	Config       struct {
		User            string
		Env             []string
		Entrypoint, Cmd []string
		Volumes         map[string]struct{}
		Labels          map[string]string
		Healthcheck     struct{ Test []string }
	}
	tags   []string
	layers [][]byte // compressed
}

// imageOf reads the archive that scripts/release made; nil when there is none.
func imageOf(t *testing.T, arch string) *image {
	t.Helper()
	if *dist == "" {
		t.Skip("scripts/test packages builds the image that this tests")
	}
	found, _ := filepath.Glob(filepath.Join(*dist, "innkeeper_*_docker_"+arch+".tar"))
	if len(found) != 1 {
		if arch == runtime.GOARCH {
			t.Fatalf("%s holds %d images for %s, want one", *dist, len(found), arch)
		}
		return nil
	}
	files := map[string][]byte{}
	for r := tar.NewReader(strings.NewReader(read(t, found[0]))); ; {
		h, err := r.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if files[h.Name], err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
	}
	var manifest []struct {
		Config           string
		RepoTags, Layers []string
	}
	if err := json.Unmarshal(files["manifest.json"], &manifest); err != nil || len(manifest) != 1 {
		t.Fatalf("manifest %s: %v", files["manifest.json"], err)
	}
	img := &image{tags: manifest[0].RepoTags}
	if err := json.Unmarshal(files[manifest[0].Config], img); err != nil {
		t.Fatal(err)
	}
	for _, layer := range manifest[0].Layers {
		img.layers = append(img.layers, files[layer])
	}
	return img
}

// unpack writes the layers into a new directory, with their owners when root does it.
func (img *image) unpack(t *testing.T) (root string) {
	t.Helper()
	root, err := os.MkdirTemp("/tmp", "innkeeper-image-") // the test's own directory is closed for the user of the image
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(root) })
	if err := os.Chmod(root, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, layer := range img.layers {
		cmd := exec.Command("tar", "-xz", "--numeric-owner", "-C", root)
		cmd.Stdin = bytes.NewReader(layer)
		outputOf(t, cmd)
	}
	return root
}

// TestPackageImageContents looks at the image of each architecture that was built.
func TestPackageImageContents(t *testing.T) {
	for arch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		img := imageOf(t, arch)
		if img == nil {
			continue
		}
		root := img.unpack(t)
		f, err := elf.Open(filepath.Join(root, img.Config.Entrypoint[0]))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if img.Architecture != arch || f.Machine != machine {
			t.Errorf("the image for %s says %s, and its program is for %v", arch, img.Architecture, f.Machine)
		}
		for _, p := range f.Progs {
			if p.Type == elf.PT_INTERP {
				t.Errorf("%s: the program is linked dynamically", arch)
			}
		}
		if !regexp.MustCompile(`^[1-9]\d*:[1-9]\d*$`).MatchString(img.Config.User) {
			t.Errorf("%s: the user is %q, which Kubernetes cannot tell from root", arch, img.Config.User)
		}
		version := img.Config.Labels["org.opencontainers.image.version"]
		if len(img.tags) != 2 || img.tags[0] != "innkeeper:"+version || img.tags[1] != "innkeeper:latest" {
			t.Errorf("%s: tags %q, version %q", arch, img.tags, version)
		}
		for _, label := range []string{"revision", "licenses", "created"} {
			if img.Config.Labels["org.opencontainers.image."+label] == "" {
				t.Errorf("%s: no label for %s", arch, label)
			}
		}
		if !x509.NewCertPool().AppendCertsFromPEM([]byte(read(t, filepath.Join(root, "etc/ssl/certs/ca-certificates.crt")))) {
			t.Errorf("%s: no root certificates", arch)
		}
		if !strings.Contains(read(t, filepath.Join(root, "licenses/THIRD_PARTY_LICENSES")), "github.com/hashicorp/raft v") {
			t.Errorf("%s: the licences of others are missing", arch)
		}
		size := 0
		for _, layer := range img.layers {
			size += len(layer)
		}
		if size > recordedImageSize+recordedImageSize/4 {
			t.Errorf("%s: %d MiB to download, a quarter more than recordedImageSize; find the cause, or record the new size", arch, size>>20)
		}
	}
}

// recordedImageSize is the compressed size of the image for amd64 in 0.8. The check only catches accidents, such as a large new dependency.
const recordedImageSize = 22 << 20

// box is a container of the image on a host of the network.
func (img *image) box(root, network string) box {
	return box{network: network, root: root, user: img.Config.User, env: img.Config.Env}
}

func (img *image) command() []string {
	return append(append([]string{}, img.Config.Entrypoint...), img.Config.Cmd...)
}

// volume makes a directory that belongs to the user of the image, as engines make volumes.
func (img *image) volume(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	outputOf(t, exec.Command("chown", img.Config.User, dir))
	for d := dir; d != "/tmp" && d != "/"; d = filepath.Dir(d) { // the program may be given a path through here
		if err := os.Chmod(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestPackageImageServes runs the image as it is: it shows a key, serves it, keeps what it has, and stops in order.
func TestPackageImageServes(t *testing.T) {
	img := imageOf(t, runtime.GOARCH)
	n := newLAN(t, 1)
	b := img.box(img.unpack(t), n.hosts[0])
	for path := range img.Config.Volumes {
		b.mounts = append(b.mounts, boxMount{img.volume(t), path, true})
	}
	p := b.start(t, img.command()...)
	b.healthy(t, p)
	if out, err := b.run(t, p, img.Config.Healthcheck.Test[1:]...); err != nil {
		t.Errorf("the health check of the image: %v: %s", err, out)
	}
	printed, err := b.run(t, p, "/usr/bin/innkeeper", "config", "keys")
	key := regexp.MustCompile(`^main\.root:(\S+)\n$`).FindStringSubmatch(printed)
	if err != nil || key == nil {
		t.Fatalf("no key in: %s", printed)
	}
	if strings.Contains(p.err.String(), key[1]) {
		t.Errorf("the log has the key: %s", &p.err)
	}
	ask := func() int {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addressOf(0)+":8080/channels", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.SetBasicAuth("main.root", key[1])
		res, err := n.client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		return res.StatusCode
	}
	if got := ask(); got != http.StatusOK {
		t.Errorf("the key gets %d", got)
	}
	status := read(t, fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	for _, want := range []string{`(?m)^NSpid:.*\t1$`, `(?m)^Uid:\t` + strings.Split(img.Config.User, ":")[0] + `\t`, `(?m)^CapEff:\t0+$`} {
		if !regexp.MustCompile(want).MatchString(status) {
			t.Errorf("%s is not in the state of the process:\n%s", want, status)
		}
	}
	if out, err := b.run(t, p, "/usr/bin/innkeeper", "backup", "/backup"); err == nil || !strings.Contains(out, "read-only file system") {
		t.Errorf("the root directory can be written to: %s", out)
	}
	node := regexp.MustCompile(`"node": "\w+"`)
	before, err := b.run(t, p, "/usr/bin/innkeeper", "cluster", "status", "--json")
	if err != nil || !node.MatchString(before) {
		t.Fatal(before)
	}
	p.stops()

	p = b.start(t, img.command()...)
	b.healthy(t, p)
	if got := ask(); got != http.StatusOK || strings.Contains(p.err.String(), "Generated") {
		t.Errorf("after a restart the key gets %d: %s", got, &p.err)
	}
	after, err := b.run(t, p, "/usr/bin/innkeeper", "cluster", "status", "--json")
	if err != nil || node.FindString(before) != node.FindString(after) {
		t.Errorf("another node after a restart: %s", after)
	}
	p.stops()
}
