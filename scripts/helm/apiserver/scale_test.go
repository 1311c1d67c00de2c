package apiserver

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// manualCommand returns the first command below a heading of the Kubernetes page that starts with prefix.
func manualCommand(t *testing.T, heading, prefix string) string {
	t.Helper()
	page, err := os.ReadFile(repository + "/docs/deploy/kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	m := regexp.MustCompile(`(?m)^ *(` + regexp.QuoteMeta(prefix) + `.*)$`).FindStringSubmatch(section)
	if m == nil {
		t.Fatalf("the section %q has no command %q", heading, prefix)
	}
	return m[1]
}

// packageChart writes a version of the chart to a directory below that of the cluster.
func (c *cluster) packageChart(t *testing.T, dir, version string) {
	t.Helper()
	dist := filepath.Join(c.dir, dir)
	if err := os.Mkdir(dist, 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(repository+"/scripts/chart", dist, version).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// expect checks the StatefulSet, and the objects that the chart derives from the number of replicas.
func (s shell) expect(replicas int, version string) {
	s.t.Helper()
	got := s.run(`kubectl get statefulset/innkeeper pdb/innkeeper -o 'jsonpath={.items[0].spec.replicas} {.items[0].spec.template.spec.containers[0].image} {.items[1].spec.maxUnavailable}'`)
	if want := fmt.Sprintf("%d innkeeper:%s 1", replicas, version); got != want {
		s.t.Errorf("replicas, image and disruption budget are %q, want %q", got, want)
	}
	if join := s.run("kubectl get configmaps -o yaml"); strings.Count(join, ".innkeeper-nodes:7910") != replicas {
		s.t.Errorf("the join list does not have %d nodes:\n%s", replicas, join)
	}
}

func (s shell) expectConflict(command string) {
	s.t.Helper()
	if out, err := s.try(command); err == nil || !strings.Contains(out, `conflict with "kubectl"`) || !strings.Contains(out, ".spec.replicas") {
		s.t.Fatalf("%s did not fail with a conflict over the replicas: %v\n%s", command, err, out)
	}
}

// TestScaleAndUpgrade follows the section Scale of the manual, including its remedy for kubectl scale.
func TestScaleAndUpgrade(t *testing.T) {
	c := startCluster(t)
	c.packageChart(t, "dist", "1.0.0")
	c.packageChart(t, "new", "1.1.0")
	scale := manualCommand(t, "Scale", "helm upgrade") // to five replicas
	scaleBack := strings.Replace(scale, "replicas=5", "replicas=3", 1)
	upgrade := strings.Replace(manualCommand(t, "Upgrade", "helm upgrade"), "dist/innkeeper-NEW", "new/innkeeper-1.1.0", 1)
	install := func(t *testing.T, namespace string) shell {
		s := c.namespace(t, namespace)
		s.run("kubectl create namespace " + namespace + "\n" + manualCommand(t, "Install", "helm install"))
		if got := s.run(`kubectl get statefulset/innkeeper -o 'jsonpath={.metadata.managedFields[?(@.manager=="helm")].operation}'`); got != "Apply" {
			t.Fatalf("Helm used the operation %q instead of server-side apply; is it older than version 4?", got)
		}
		return s
	}

	t.Run("with Helm", func(t *testing.T) {
		s := install(t, "helm")
		s.run(scale)
		s.expect(5, "1.0.0")
		s.run(upgrade)
		s.expect(5, "1.1.0")
	})

	t.Run("after kubectl scale", func(t *testing.T) {
		s := install(t, "kubectl")
		s.run("kubectl scale statefulset/innkeeper --replicas=5")
		s.expectConflict(upgrade)

		// Applying the current number ends the conflict, but leaves both tools as owners of the field, even with --force-conflicts.
		s.run(scale)
		s.expect(5, "1.0.0")
		s.run(upgrade)
		s.expect(5, "1.1.0")
		s.expectConflict(scaleBack)

		s.run(scaleBack + " --force-conflicts")
		s.expect(3, "1.0.0")
		s.run(scale)
		s.expect(5, "1.0.0")
	})
}
