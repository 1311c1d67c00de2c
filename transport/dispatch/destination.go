package dispatch

import "innkeeper/transport/web/redact"

// Destination describes a rule's target to the role viewer.
type Destination struct {
	Kind    string `json:"kind"`
	Address string `json:"address"`
}

// Destination returns the kind of the rule's target, and its address without credentials and without the path.
func (r *Rule) Destination() Destination {
	address := redact.WithoutPath(r.URL)
	switch {
	case r.Kind != nil:
		return Destination{r.Kind.Name, address}
	case r.grpc():
		return Destination{"gRPC", address}
	}
	return Destination{"Webhook", address}
}
