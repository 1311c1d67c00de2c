package helm

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// row is a line of the table of values in docs/reference/helm-values.md: | `path` | `default` | meaning |
var row = regexp.MustCompile("(?m)^\\| `([\\w.]+)` \\| (?:([^|]+) )?\\|")

// whole are values that the table describes in one row, though they have parts.
var whole = []string{"config", "resources", "gateways.resources", "backup.resources", "ingress.annotations"}

func TestEveryValueIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/helm-values.md")
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string]string{}
	for _, r := range row.FindAllStringSubmatch(string(page), -1) {
		documented[r[1]] = r[2]
	}
	text, err := os.ReadFile(chartDir + "/values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var values map[string]any
	if err := yaml.UnmarshalStrict(text, &values); err != nil {
		t.Fatal(err)
	}
	visit("", values, func(path string, value any) {
		got, ok := documented[path]
		delete(documented, path)
		if !ok {
			t.Errorf("docs/reference/helm-values.md lacks the value %s", path)
		}
		if want, ok := shown(value); ok && got != want {
			t.Errorf("docs/reference/helm-values.md says that the default of %s is %s; it is %s", path, got, want)
		}
	})
	for path := range documented {
		t.Errorf("docs/reference/helm-values.md describes %s, which values.yaml lacks", path)
	}
}

func visit(path string, value any, fn func(string, any)) {
	parts, ok := value.(map[string]any)
	if !ok || len(parts) == 0 || slices.Contains(whole, path) {
		fn(path, value)
		return
	}
	for name, part := range parts {
		visit(strings.TrimPrefix(path+"."+name, "."), part, fn)
	}
}

// shown is the default as the table has it; false if the table describes it in words.
func shown(value any) (string, bool) {
	switch v := reflect.ValueOf(value); {
	case value == nil || value == "":
		return "", true
	case v.Kind() == reflect.Map && v.Len() == 0:
		return "`{}`", true
	case v.Kind() == reflect.Slice && v.Len() == 0:
		return "`[]`", true
	case v.Kind() == reflect.Map || v.Kind() == reflect.Slice:
		return "", false
	}
	return fmt.Sprintf("`%v`", value), true
}

// example is a block of YAML in the page, in a list or not.
var example = regexp.MustCompile("(?ms)^( *)```yaml\n(.*?)^ *```$")

// TestExamples installs the chart with each example of values, decodes the manifests among the examples strictly, and checks their pods.
func TestExamples(t *testing.T) {
	page, err := os.ReadFile("../../docs/deploy/kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	examples := example.FindAllStringSubmatch(string(page), -1)
	if len(examples) < 3 {
		t.Fatalf("docs/deploy/kubernetes.md has %d examples", len(examples))
	}
	for _, e := range examples {
		text := strings.ReplaceAll("\n"+e[2], "\n"+e[1], "\n")
		if !strings.Contains(text, "\napiVersion:") {
			m := release{name: "innkeeper"}.install(t, strings.ReplaceAll(text, "…", "7ad3773142a6692b25b8c01e94f5d6a7"))
			m.check(t, "")
			m.loads(t, "", 0)
			continue
		}
		for doc := range strings.SplitSeq(text, "\n---\n") {
			pod := &corev1.Pod{}
			var object any = pod
			if strings.Contains(doc, "kind: PersistentVolumeClaim") {
				object = &corev1.PersistentVolumeClaim{}
			}
			if err := yaml.UnmarshalStrict([]byte(doc), object); err != nil {
				t.Errorf("%v\n%s", err, doc)
			}
			if object == pod {
				checkRestricted(t, "docs/deploy/kubernetes.md", &pod.ObjectMeta, &pod.Spec)
			}
		}
	}
}

// TestValuesOnOtherPages renders the chart with the examples of values outside the Kubernetes page.
func TestValuesOnOtherPages(t *testing.T) {
	for _, name := range []string{"deploy/gateway-nodes.md", "deploy/tls.md", "operate/backups.md"} {
		page, err := os.ReadFile("../../docs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		found := false
		for _, e := range example.FindAllStringSubmatch(string(page), -1) {
			if strings.HasPrefix(e[2], "# values.yaml") {
				found = true
				release{name: "innkeeper"}.install(t, e[2])
			}
		}
		if !found {
			t.Errorf("docs/%s has no example of values", name)
		}
	}
}
