package helm

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"
)

// manifests are the objects of a release, by name, but for kinds of which it has one at most.
type manifests struct {
	set        *appsv1.StatefulSet
	services   map[string]*corev1.Service
	secrets    map[string]*corev1.Secret
	configMaps map[string]*corev1.ConfigMap
	budget     *policyv1.PodDisruptionBudget
	ingress    *networkingv1.Ingress
	route      *gatewayv1.HTTPRoute
	policy     *networkingv1.NetworkPolicy
	monitor    *monitoringv1.ServiceMonitor

	gateways      *appsv1.Deployment
	gatewayBudget *policyv1.PodDisruptionBudget
	autoscaler    *autoscalingv2.HorizontalPodAutoscaler

	backup      *appsv1.Deployment
	backupClaim *corev1.PersistentVolumeClaim

	pods map[string]*corev1.Pod
}

// add decodes a rendered file strictly: unknown and repeated fields and wrong types are errors, as with server-side validation.
func (m *manifests) add(t *testing.T, file, text string) {
	t.Helper()
	documents := utilyaml.NewYAMLReader(bufio.NewReader(strings.NewReader(text)))
	for {
		doc, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		var kind metav1.TypeMeta
		if err := yaml.Unmarshal(doc, &kind); err != nil {
			t.Fatalf("%s: %v\n%s", file, err, doc)
		}
		if kind.Kind == "" && len(bytes.TrimSpace(doc)) == 0 {
			continue
		}
		object := m.object(kind)
		if object == nil {
			t.Fatalf("%s: unexpected kind %s\n%s", file, kind, doc)
		}
		if err := yaml.UnmarshalStrict(doc, object); err != nil {
			t.Fatalf("%s: %v\n%s", file, err, doc)
		}
		m.keep(t, object)
	}
}

func (m *manifests) object(kind metav1.TypeMeta) metav1.Object {
	switch kind.APIVersion + " " + kind.Kind {
	case "apps/v1 StatefulSet":
		m.set = &appsv1.StatefulSet{}
		return m.set
	case "apps/v1 Deployment":
		return &appsv1.Deployment{}
	case "v1 PersistentVolumeClaim":
		m.backupClaim = &corev1.PersistentVolumeClaim{}
		return m.backupClaim
	case "autoscaling/v2 HorizontalPodAutoscaler":
		m.autoscaler = &autoscalingv2.HorizontalPodAutoscaler{}
		return m.autoscaler
	case "v1 Service":
		return &corev1.Service{}
	case "v1 Pod":
		return &corev1.Pod{}
	case "v1 Secret":
		return &corev1.Secret{}
	case "v1 ConfigMap":
		return &corev1.ConfigMap{}
	case "policy/v1 PodDisruptionBudget":
		return &policyv1.PodDisruptionBudget{}
	case "networking.k8s.io/v1 Ingress":
		m.ingress = &networkingv1.Ingress{}
		return m.ingress
	case "gateway.networking.k8s.io/v1 HTTPRoute":
		m.route = &gatewayv1.HTTPRoute{}
		return m.route
	case "networking.k8s.io/v1 NetworkPolicy":
		m.policy = &networkingv1.NetworkPolicy{}
		return m.policy
	case "monitoring.coreos.com/v1 ServiceMonitor":
		m.monitor = &monitoringv1.ServiceMonitor{}
		return m.monitor
	}
	return nil
}

// keep checks what all objects have and files those of which there may be several.
func (m *manifests) keep(t *testing.T, object metav1.Object) {
	t.Helper()
	name := object.GetName()
	if errs := validation.IsDNS1123Label(name); len(errs) > 0 {
		t.Errorf("name %q: %v", name, errs)
	}
	checkLabels(t, name, object.GetLabels())
	switch o := object.(type) {
	case *corev1.Service:
		if errs := validation.IsDNS1035Label(name); len(errs) > 0 {
			t.Errorf("service %q: %v", name, errs)
		}
		put(t, &m.services, name, o)
	case *corev1.Secret:
		// The API server does the same.
		for key, text := range o.StringData {
			if o.Data == nil {
				o.Data = map[string][]byte{}
			}
			o.Data[key] = []byte(text)
		}
		for key := range o.Data {
			if errs := validation.IsConfigMapKey(key); len(errs) > 0 {
				t.Errorf("secret %s, key %q: %v", name, key, errs)
			}
		}
		put(t, &m.secrets, name, o)
	case *policyv1.PodDisruptionBudget:
		if o.Spec.Selector.MatchLabels["app.kubernetes.io/name"] == "innkeeper-gateway" {
			m.gatewayBudget = o
		} else {
			m.budget = o
		}
	case *appsv1.Deployment:
		if strings.HasSuffix(name, "-backup") {
			m.backup = o
		} else {
			m.gateways = o
		}
	case *corev1.Pod:
		put(t, &m.pods, name, o)
	case *corev1.ConfigMap:
		put(t, &m.configMaps, name, o)
	}
}

func put[T any](t *testing.T, to *map[string]T, name string, object T) {
	t.Helper()
	if *to == nil {
		*to = map[string]T{}
	}
	if _, twice := (*to)[name]; twice {
		t.Errorf("two objects of one kind are called %s", name)
	}
	(*to)[name] = object
}

func checkLabels(t *testing.T, of string, labels map[string]string) {
	t.Helper()
	for key, value := range labels {
		if errs := append(validation.IsQualifiedName(key), validation.IsValidLabelValue(value)...); len(errs) > 0 {
			t.Errorf("%s, label %s=%q: %v", of, key, value, errs)
		}
	}
}

// config is the text of innkeeper.yaml.
func (m *manifests) config(t *testing.T) string {
	t.Helper()
	text, ok := m.secrets[m.set.Name+"-config"].Data["innkeeper.yaml"]
	if !ok {
		t.Fatal("there is no innkeeper.yaml")
	}
	return string(text)
}
