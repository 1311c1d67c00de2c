package api

import (
	"encoding/json"

	"innkeeper/transport/control"
)

// Clients of Ably's Control API, such as its Terraform provider, send every field, also for the features that they leave off.

// The fields for features that Innkeeper does not have. They are accepted only if they are off.
var (
	unsupportedAppFields = []string{
		"tlsOnly", "fcmKey", "fcmServiceAccount", "fcmProjectId", "apnsCertificate", "apnsPrivateKey", "apnsUseSandboxEndpoint", "apnsAuthType",
		"apnsSigningKey", "apnsSigningKeyId", "apnsIssuerKey", "apnsTopicHeader",
	}
	unsupportedNamespaceFields = []string{
		"tlsOnly", "identified", "authenticated", "pushEnabled", "exposeTimeserial", "populateChannelRegistry", "batchingEnabled",
		"batchingInterval", "conflationEnabled", "conflationInterval", "conflationKey",
	}
)

// ablyNamespaceSwitches has the setting and the value that each of Ably's switches stands for.
var ablyNamespaceSwitches = []struct {
	field, setting string
	on             any
}{{"persisted", "persist", "72h"}, {"persistLast", "persist_last", "8760h"}, {"mutableMessages", "mutable_messages", true}}

func appFromAbly(_ *control.Request, body map[string]any) (map[string]any, error) {
	return withoutUnsupported(body, unsupportedAppFields)
}

func namespaceFromAbly(r *control.Request, body map[string]any) (map[string]any, error) {
	for _, s := range ablyNamespaceSwitches {
		on, given := body[s.field].(bool)
		if !given {
			continue
		}
		delete(body, s.field)
		switch _, both := body[s.setting]; {
		case both:
			return nil, invalidField(s.field, "is Ably's name for %s; send only one of them", s.setting)
		case on:
			body[s.setting] = s.on
		case r.Path("namespace") != "": // an update removes the setting
			body[s.setting] = nil
		}
	}
	return withoutUnsupported(body, unsupportedNamespaceFields)
}

func withoutUnsupported(body map[string]any, fields []string) (map[string]any, error) {
	for _, field := range fields {
		switch body[field] {
		case nil, false, "", json.Number("0"):
		default:
			return nil, invalidField(field, "is a feature of Ably that Innkeeper does not have; turn it off, or omit the field")
		}
	}
	return without(body, fields...), nil
}
