package helm

import (
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// TestKEDARecipe follows the URL in docs/backend/workers.md from KEDA's namespace, through the Service and the network policy, to the
// client port of the pods.
func TestKEDARecipe(t *testing.T) {
	page, err := os.ReadFile("../../docs/backend/workers.md")
	if err != nil {
		t.Fatal(err)
	}
	recipe := regexp.MustCompile("(?s)# scaledobject.yaml.*?url: (\\S+).*?replace `(\\w+)`.*?`networkPolicy.clientsFrom`,\\s+add\\s+`([^`]+)`").FindStringSubmatch(string(page))
	if recipe == nil {
		t.Fatal("docs/backend/workers.md has no KEDA recipe")
	}
	address, err := url.Parse(recipe[1])
	if err != nil {
		t.Fatal(err)
	}
	name, qualified := strings.CutSuffix(address.Hostname(), "."+recipe[2]+".svc.cluster.local")
	if !qualified {
		t.Fatalf("%s does not resolve in another namespace", address.Hostname())
	}

	const ingress = "{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress}}}"
	for _, gateways := range []bool{false, true} {
		for clientsFrom, want := range map[string]bool{"": true, ingress: false, ingress + ", " + recipe[3]: true} {
			values := "gateways: {enabled: " + strconv.FormatBool(gateways) + "}\nnetworkPolicy: {enabled: true, clientsFrom: [" + clientsFrom + "]}"
			m := release{name: "innkeeper"}.install(t, values)
			pod := m.set.Spec.Template
			if gateways {
				pod = m.gateways.Spec.Template
			}
			service := m.services[name]
			if service == nil || !labels.SelectorFromSet(service.Spec.Selector).Matches(labels.Set(pod.Labels)) {
				t.Fatalf("%s\nno Service %q selects the pods", values, name)
			}
			if !slices.ContainsFunc(service.Spec.Ports, func(p corev1.ServicePort) bool {
				return strconv.Itoa(int(p.Port)) == address.Port() && p.TargetPort.String() == "client"
			}) {
				t.Fatalf("%s\nport %s of the Service is not the client port", values, address.Port())
			}
			if got := admitsNamespace(t, m.policy, pod.Labels, "client", "keda"); got != want {
				t.Errorf("%s\nKEDA is admitted: %t, want %t", values, got, want)
			}
			if admitsNamespace(t, m.policy, pod.Labels, "admin", "keda") {
				t.Errorf("%s\nKEDA can reach the admin port", values)
			}
		}
	}
}

// admitsNamespace reports whether a policy lets all pods of another namespace connect to a named port of a pod.
func admitsNamespace(t *testing.T, policy *networkingv1.NetworkPolicy, pod labels.Set, port, namespace string) bool {
	t.Helper()
	matches := func(selector *metav1.LabelSelector, set labels.Set) bool {
		s, err := metav1.LabelSelectorAsSelector(selector)
		if err != nil {
			t.Fatal(err)
		}
		return s.Matches(set)
	}
	if !matches(&policy.Spec.PodSelector, pod) {
		return true
	}
	isPort := func(p networkingv1.NetworkPolicyPort) bool { return p.Port.String() == port }
	isPeer := func(p networkingv1.NetworkPolicyPeer) bool {
		return p.PodSelector == nil && matches(p.NamespaceSelector, labels.Set{corev1.LabelMetadataName: namespace})
	}
	return slices.ContainsFunc(policy.Spec.Ingress, func(rule networkingv1.NetworkPolicyIngressRule) bool {
		return slices.ContainsFunc(rule.Ports, isPort) && (len(rule.From) == 0 || slices.ContainsFunc(rule.From, isPeer))
	})
}
