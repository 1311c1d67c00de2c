package helm

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestZoneComesFromThePodLabel(t *testing.T) {
	for values, want := range map[string]string{
		"":                             `node\.zone +zone-a\b`,
		"config: {node: {zone: rack}}": `node\.zone +rack\b`,
	} {
		m := release{name: "innkeeper"}.install(t, values)
		if out := m.loads(t, "", 0); !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("with %q, want %s in:\n%s", values, want, out)
		}
	}
}

func TestRegions(t *testing.T) {
	const goals = "cluster: {survive: region, preferred_region: eu}"
	for values, want := range map[string][2]string{ // the regions of core pods and gateway pods
		"gateways: {enabled: true}": {"", ""},
		"{gateways: {enabled: true}, regionLabel: topology.kubernetes.io/region, config: {" + goals + "}}":                     {"region-1", "region-1"},
		"{gateways: {enabled: true}, regionLabel: topology.kubernetes.io/region, config: {node: {region: eu}, " + goals + "}}": {"eu", "eu"},
		"{gateways: {enabled: true, region: us}, regionLabel: topology.kubernetes.io/region, config: {" + goals + "}}":         {"region-1", "us"},
		"{gateways: {enabled: true, region: us}, config: {node: {region: eu}, " + goals + "}}":                                 {"eu", "us"},
	} {
		m := release{name: "innkeeper"}.install(t, values)
		for i, template := range []corev1.PodTemplateSpec{m.set.Spec.Template, m.gateways.Spec.Template} {
			m.set.Spec.Template = template
			p := m.newPod(t, m.set.Name+"-0", "fd00::7", nil, strings.NewReplacer("$(POD_IP)", "fd00::7").Replace)
			out, err := p.innkeeper(t, "config", "check", filepath.Join(p.root, "etc/innkeeper/innkeeper.yaml")).CombinedOutput()
			for setting, value := range map[string]string{"node.region": want[i], "cluster.survive": "region", "cluster.preferred_region": "eu"} {
				if set := regexp.MustCompile(setting + ` +` + value + `\b`).Match(out); err != nil || set != (want[i] != "") {
					t.Errorf("with %s, pod %d has the wrong %s (%v):\n%s", values, i, setting, err, out)
				}
			}
			if n := len(slices.DeleteFunc(p.env, func(e string) bool { return !strings.HasPrefix(e, "INNKEEPER_NODE_REGION=") })); n > 1 {
				t.Errorf("with %s, pod %d has the variable %d times", values, i, n)
			}
		}
	}
	release{name: "innkeeper"}.refuses(t, "config: {cluster: {survive: region}}", "set regionLabel")
	release{name: "innkeeper"}.refuses(t, "config: {cluster: {preferred_region: eu}}", "set regionLabel")
}
