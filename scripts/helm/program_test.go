package helm

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// runHelm runs Helm and returns its standard output. Helm inherits no variables and has an empty home directory, so it reaches a cluster only
// through --kubeconfig.
func runHelm(t *testing.T, args ...string) (string, error) {
	t.Helper()
	program, err := exec.LookPath(cmp.Or(os.Getenv("HELM"), "helm"))
	if err != nil {
		t.Fatalf("%v; set HELM to the program's path, or run scripts/test helm", err)
	}
	var diagnostics strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env, cmd.Stderr = []string{"HOME=" + t.TempDir()}, &diagnostics
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("helm %s: %w\n%s%s", args[0], err, out, &diagnostics)
	}
	return string(out), nil
}

func tempFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file.yaml")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// valuesFile returns an argument for --values, which Helm reads as CSV. The name of a test's directory can contain commas.
func valuesFile(t *testing.T, values string) string {
	t.Helper()
	return `"` + tempFile(t, values) + `"`
}

// serveLookups starts the part of an API server that the template function lookup uses, and returns a kubeconfig file for it.
func serveLookups(t *testing.T, secrets map[string]*corev1.Secret, set *appsv1.StatefulSet) string {
	t.Helper()
	objects := map[string]any{
		"/api/v1":       metav1.APIResourceList{APIResources: []metav1.APIResource{{Name: "secrets", Kind: "Secret", Namespaced: true}}},
		"/apis/apps/v1": metav1.APIResourceList{APIResources: []metav1.APIResource{{Name: "statefulsets", Kind: "StatefulSet", Namespaced: true}}},
	}
	for name, secret := range secrets {
		secret = secret.DeepCopy()
		secret.APIVersion, secret.Kind = "v1", "Secret"
		objects["/api/v1/namespaces/"+namespace+"/secrets/"+name] = secret
	}
	if set != nil {
		objects["/apis/apps/v1/namespaces/"+namespace+"/statefulsets/"+set.Name] = set
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		object, found := objects[r.URL.Path]
		if !found {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(object); err != nil {
			t.Errorf("%s: %v", r.URL.Path, err)
		}
	}))
	t.Cleanup(server.Close)
	return tempFile(t, fmt.Sprintf(`
apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: %q}}]
contexts: [{name: test, context: {cluster: test}}]
`, server.URL))
}
