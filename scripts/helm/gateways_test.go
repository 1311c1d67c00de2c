package helm

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

func TestGateways(t *testing.T) {
	m := release{name: "innkeeper"}.install(t, "{gateways: {enabled: true}, networkPolicy: {enabled: true}, persistence: {enabled: false}}")
	gateway, core := m.gateways.Spec.Template, m.set.Spec.Template
	checkRestricted(t, "Deployment", &gateway.ObjectMeta, &gateway.Spec)
	of := func(service string) *metav1.LabelSelector {
		return &metav1.LabelSelector{MatchLabels: m.services[service].Spec.Selector}
	}
	for by, c := range map[string]struct {
		selector       *metav1.LabelSelector
		core, gateways bool
	}{
		"StatefulSet":           {m.set.Spec.Selector, true, false},
		"Deployment":            {m.gateways.Spec.Selector, false, true},
		"client Service":        {of("innkeeper"), false, true},
		"admin Service":         {of("innkeeper-admin"), true, false},
		"gateway admin Service": {of("innkeeper-gateway-admin"), false, true},
		"core budget":           {m.budget.Spec.Selector, true, false},
		"gateway budget":        {m.gatewayBudget.Spec.Selector, false, true},
		"NetworkPolicy":         {&m.policy.Spec.PodSelector, true, true},
		"NetworkPolicy's peers": {m.policy.Spec.Ingress[1].From[0].PodSelector, true, true},
	} {
		s, err := metav1.LabelSelectorAsSelector(c.selector)
		if err != nil || s.Matches(labels.Set(core.Labels)) != c.core || s.Matches(labels.Set(gateway.Labels)) != c.gateways {
			t.Errorf("the %s selects %v (%v); want core nodes %v, gateway nodes %v", by, s, err, c.core, c.gateways)
		}
	}
	if m.gateways.Spec.Replicas != nil || m.autoscaler.Spec.ScaleTargetRef.Name != m.gateways.Name || *m.autoscaler.Spec.MinReplicas != 2 {
		t.Errorf("the autoscaler must own the number of replicas: %v, %+v", m.gateways.Spec.Replicas, m.autoscaler.Spec)
	}
	if len(gateway.Spec.Volumes) != 2 || len(gateway.Spec.Containers[0].VolumeMounts) != 2 {
		t.Errorf("a gateway pod needs only its configuration and secrets: %+v", gateway.Spec.Volumes)
	}

	m.set.Spec.Template = gateway
	p := m.newPod(t, "innkeeper-gateway-x", "fd00::7", nil, strings.NewReplacer("$(POD_IP)", "fd00::7").Replace)
	out, err := p.innkeeper(t, "config", "check", filepath.Join(p.root, "etc/innkeeper/innkeeper.yaml")).CombinedOutput()
	if err != nil || !regexp.MustCompile(`(?s)node.role +gateway.*\[fd00::7\]:7900`).Match(out) {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestGatewaysWithoutAutoscaler(t *testing.T) {
	m := release{name: "innkeeper"}.install(t, "gateways: {enabled: true, replicas: 7, autoscaling: {enabled: false}}")
	if m.autoscaler != nil || *m.gateways.Spec.Replicas != 7 {
		t.Errorf("%+v, %+v", m.autoscaler, m.gateways.Spec.Replicas)
	}
	release{name: "innkeeper"}.refuses(t, "gateways: {enabled: true, replicas: 30}", "maxReplicas is 20")
}
