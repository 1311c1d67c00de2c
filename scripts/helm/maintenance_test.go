package helm

import (
	"reflect"
	"testing"
)

// TestMaintenancePods covers what a Kubernetes with one machine cannot show.
func TestMaintenancePods(t *testing.T) {
	r := release{name: "innkeeper"}
	m := r.install(t, "{replicas: 3, maintenance: [1, 4], nodeSelector: {disk: ssd}}")
	beside, alone := m.pods["innkeeper-maintenance-1"], m.pods["innkeeper-maintenance-4"]
	checkRestricted(t, "Pod", &beside.ObjectMeta, &beside.Spec)
	term := beside.Spec.Affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution[0]
	if term.LabelSelector.MatchLabels["statefulset.kubernetes.io/pod-name"] != "innkeeper-1" {
		t.Errorf("the pod does not run on the machine that has mounted its volume: %+v", term)
	}
	if alone.Spec.Affinity != nil || alone.Spec.NodeSelector["disk"] != "ssd" {
		t.Errorf("the pod of a removed node has the affinity %v and the selector %v", alone.Spec.Affinity, alone.Spec.NodeSelector)
	}
	if !reflect.DeepEqual(m.set.Spec.Template, r.install(t, "nodeSelector: {disk: ssd}").set.Spec.Template) {
		t.Error("maintenance restarts the nodes")
	}
	r.refuses(t, "{maintenance: [0], persistence: {enabled: false}}", "persistence.enabled")
}
