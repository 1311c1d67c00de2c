package helm

import (
	"reflect"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
)

func TestBackupPod(t *testing.T) {
	m := release{name: "innkeeper"}.install(t, "{backup: {enabled: true, every: 6h}, networkPolicy: {enabled: true}}")
	pod := m.backup.Spec.Template
	checkRestricted(t, "Deployment", &pod.ObjectMeta, &pod.Spec)
	selects := func(selector map[string]string) bool {
		return labels.SelectorFromSet(selector).Matches(labels.Set(pod.Labels))
	}
	for name, service := range m.services {
		if selects(service.Spec.Selector) {
			t.Errorf("the Service %s selects the backup pod", name)
		}
	}
	if rule := m.policy.Spec.Ingress[2]; rule.Ports[0].Port.StrVal != "admin" || !selects(rule.From[0].PodSelector.MatchLabels) {
		t.Errorf("the NetworkPolicy does not admit the backup pod: %+v", rule)
	}
	if c := pod.Spec.Containers[0]; strings.Join(c.Args, " ") != "backup /backups --every 6h --keep 7" || c.Env[0].Value != "http://innkeeper-admin:8180" {
		t.Errorf("the container is %+v", c)
	}
	claim := m.backupClaim
	if pod.Spec.Volumes[0].PersistentVolumeClaim.ClaimName != claim.Name {
		t.Errorf("the pod does not use the claim %s", claim.Name)
	}
	if claim.Labels["app.kubernetes.io/instance"] != "" || claim.Annotations["helm.sh/resource-policy"] != "keep" {
		t.Errorf("a restore or an uninstallation would delete the backups: %+v", claim.ObjectMeta)
	}
}

func TestBackupPodStopsForARestore(t *testing.T) {
	m := release{name: "innkeeper"}.install(t, "{replicas: 0, backup: {enabled: true, existingClaim: mine}}")
	if spec := m.backup.Spec; *spec.Replicas != 0 || m.backupClaim != nil || spec.Template.Spec.Volumes[0].PersistentVolumeClaim.ClaimName != "mine" {
		t.Errorf("got %+v and the claim %+v", spec, m.backupClaim)
	}
}

func TestBackupPodGetsTheClientCertificate(t *testing.T) {
	m := release{name: "innkeeper"}.install(t, `{backup: {enabled: true}, env: [{name: INNKEEPER_CLIENT_CERT, value: /tls/tls.crt},
		{name: INNKEEPER_CLIENT_KEY, value: /tls/tls.key}, {name: INNKEEPER_NODE_REGION, value: west}]}`)
	got := map[string]string{}
	for _, variable := range m.backup.Spec.Template.Spec.Containers[0].Env {
		got[variable.Name] = variable.Value
	}
	if got["INNKEEPER_CLIENT_CERT"] != "/tls/tls.crt" || got["INNKEEPER_CLIENT_KEY"] != "/tls/tls.key" || got["INNKEEPER_NODE_REGION"] != "" {
		t.Errorf("the variables are %v", got)
	}
}

func TestBackupSidecars(t *testing.T) {
	m := release{name: "innkeeper"}.install(t, `{volumes: [{name: cache, emptyDir: {}}], backup: {enabled: true, sidecars: [
		{name: writes, image: a, securityContext: {readOnlyRootFilesystem: false}, volumeMounts: [{name: cache, mountPath: /cache}]},
		{name: plain, image: b}]}}`)
	pod := m.backup.Spec.Template
	checkRestricted(t, "Deployment", &pod.ObjectMeta, &pod.Spec)
	writes, plain := pod.Spec.Containers[1], pod.Spec.Containers[2]
	if *writes.SecurityContext.ReadOnlyRootFilesystem || !*plain.SecurityContext.ReadOnlyRootFilesystem {
		t.Errorf("the security contexts are %v and %v", writes.SecurityContext, plain.SecurityContext)
	}
	archives := []corev1.VolumeMount{{Name: "backups", MountPath: "/backups", ReadOnly: true}}
	if !reflect.DeepEqual(writes.VolumeMounts[1:], archives) || !reflect.DeepEqual(plain.VolumeMounts, archives) {
		t.Errorf("the mounts are %v and %v", writes.VolumeMounts, plain.VolumeMounts)
	}
}
