package helm

import (
	"slices"
	"strings"
	"testing"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

func TestHTTPRoute(t *testing.T) {
	r := release{name: "innkeeper"}
	if r.install(t, "").route != nil {
		t.Error("the default values create an HTTPRoute")
	}
	const parent = "enabled: true, parentRefs: [{name: public, namespace: gateways, sectionName: https}]"
	m, notes, err := r.render(t, `{service: {port: 80}, httpRoute: {`+parent+`, hostnames: ["*.rooms.example.com"], annotations: {team: "007"}}}`)
	if err != nil {
		t.Fatal(err)
	}
	spec := m.route.Spec
	if p := spec.ParentRefs[0]; p.Name != "public" || *p.Namespace != "gateways" || *p.SectionName != "https" {
		t.Errorf("the parent is %+v", p)
	}
	if !slices.Equal(spec.Hostnames, []gatewayv1.Hostname{"*.rooms.example.com"}) || m.route.Annotations["team"] != "007" || !strings.Contains(notes, "*.rooms.example.com") {
		t.Errorf("host names %v, annotations %v, notes:\n%s", spec.Hostnames, m.route.Annotations, notes)
	}
	rule := spec.Rules[0]
	backend := rule.BackendRefs[0]
	service := m.services[string(backend.Name)]
	if service == nil || service.Spec.Ports[0].Port != int32(*backend.Port) || service.Spec.Ports[0].TargetPort.StrVal != "client" {
		t.Errorf("the backend %s:%d is not the client port of a Service", backend.Name, *backend.Port)
	}
	if rule.Timeouts == nil || *rule.Timeouts.Request != "0s" {
		t.Errorf("timeouts are %+v; a request timeout would end event streams", rule.Timeouts)
	}

	if rule := r.install(t, `httpRoute: {`+parent+`, requestTimeout: ""}`).route.Spec.Rules[0]; rule.Timeouts != nil {
		t.Errorf("an empty requestTimeout gives %+v", rule.Timeouts)
	}
	r.refuses(t, "httpRoute: {enabled: true}", "httpRoute.parentRefs is empty")
	r.refuses(t, "httpRoute: {enabled: true, parentRefs: [{namespace: gateways}]}", "name")
	r.refuses(t, "httpRoute: {"+parent+", requestTimeout: soon}", "requestTimeout")
}
