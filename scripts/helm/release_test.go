package helm

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

const (
	chartDir  = "../../packaging/helm/innkeeper"
	namespace = "rooms"
)

// release is an installation of the chart, in a namespace that holds the Secrets of kept, and a StatefulSet if set is not nil.
type release struct {
	name string
	kept map[string]*corev1.Secret
	set  *appsv1.StatefulSet
	kube string // version of Kubernetes; "" is a recent one
}

// chartWithNotes copies the chart, and adds a ConfigMap with the notes, which "helm template" does not print.
func chartWithNotes(t *testing.T) string {
	t.Helper()
	const notes = `{apiVersion: v1, kind: ConfigMap, metadata: {name: notes}, data: {text: {{ include "innkeeper/templates/NOTES.txt" . | toJson }} } }`
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(chartDir)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "templates", "notes.yaml"), []byte(notes), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// render does what "helm install" and "helm upgrade" do with values.yaml text, up to sending the manifests. The results are the
// decoded manifests and the notes.
func (r release) render(t *testing.T, values string) (manifests, string, error) {
	t.Helper()
	text, err := runHelm(t, "template", r.name, chartWithNotes(t), "--namespace", namespace, "--values", valuesFile(t, values),
		"--kube-version", cmp.Or(r.kube, "v1.34.0"), "--dry-run=server", "--kubeconfig", serveLookups(t, r.kept, r.set))
	if err != nil {
		return manifests{}, "", err
	}
	m := manifests{}
	m.add(t, "helm template", text)
	notes := m.configMaps["notes"].Data["text"]
	delete(m.configMaps, "notes")
	return m, notes, nil
}

func (r release) install(t *testing.T, values string) manifests {
	t.Helper()
	m, notes, err := r.render(t, values)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(notes, "kubectl") || strings.Contains(notes, "<no value>") || strings.Contains(notes, "%!") {
		t.Errorf("notes:\n%s", notes)
	}
	return m
}

// refuses installs values for which the chart has an error.
func (r release) refuses(t *testing.T, values, want string) {
	t.Helper()
	if _, _, err := r.render(t, values); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s\n got %v\nwant %s", values, err, want)
	}
}
