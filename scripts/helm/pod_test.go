package helm

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// program builds innkeeper once for all tests.
var program = sync.OnceValues(func() (string, error) {
	path := filepath.Join(buildDir, "innkeeper")
	build := exec.Command("go", "build", "-o", path, "./cmd/innkeeper")
	build.Dir, build.Stderr = "../..", os.Stderr
	return path, build.Run()
})

var buildDir string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "innkeeper-chart-")
	if err != nil {
		panic(err)
	}
	buildDir = dir
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

// pod is what the kubelet makes of the manifests for one node: its files below root and its variables.
type pod struct {
	name, ip, root string
	env            []string
}

// newPod writes the files of the mounted Secrets. rewrite changes each text that the node gets; paths lead below root already.
func (m *manifests) newPod(t *testing.T, name, ip string, more map[string]map[string][]byte, rewrite func(string) string) pod {
	t.Helper()
	p := pod{name: name, ip: ip, root: t.TempDir()}
	spec := m.set.Spec.Template.Spec
	container := spec.Containers[0]
	var paths []string
	for _, mount := range container.VolumeMounts {
		paths = append(paths, mount.MountPath, p.root+mount.MountPath)
	}
	move := strings.NewReplacer(paths...)
	for _, mount := range container.VolumeMounts {
		dir := filepath.Join(p.root, mount.MountPath)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for _, v := range spec.Volumes {
			if v.Name != mount.Name || v.Secret == nil {
				continue
			}
			files := more[v.Secret.SecretName]
			if s := m.secrets[v.Secret.SecretName]; s != nil {
				files = s.Data
			}
			for file, text := range files {
				if err := os.WriteFile(filepath.Join(dir, file), []byte(rewrite(move.Replace(string(text)))), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	for _, e := range container.Env {
		if value, ok := m.variable(e, p); ok {
			p.env = append(p.env, e.Name+"="+rewrite(move.Replace(value)))
		}
	}
	return p
}

func (m *manifests) variable(e corev1.EnvVar, p pod) (value string, ok bool) {
	switch from := e.ValueFrom; {
	case from == nil:
		return e.Value, true
	case from.FieldRef != nil:
		return map[string]string{
			"metadata.name": p.name, "status.podIP": p.ip,
			"metadata.labels['topology.kubernetes.io/zone']": "zone-a", "metadata.labels['topology.kubernetes.io/region']": "region-1",
		}[from.FieldRef.FieldPath], true
	case from.ConfigMapKeyRef != nil:
		value, ok = m.configMaps[from.ConfigMapKeyRef.Name].Data[from.ConfigMapKeyRef.Key]
		return value, ok
	}
	return "", false
}

// innkeeper is a command in the pod.
func (p pod) innkeeper(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	path, err := program()
	if err != nil {
		t.Fatalf("go build ./cmd/innkeeper: %v", err)
	}
	cmd := exec.Command(path, args...)
	cmd.Env = p.env
	return cmd
}

func asIs(text string) string { return text }
