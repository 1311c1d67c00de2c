package dispatch

import (
	"regexp"
	"strings"

	"innkeeper/transport/redact"
)

// Destination describes a rule's target to the role viewer.
type Destination struct {
	Kind    string `json:"kind"`
	Address string `json:"address"`
}

// tokenSegment matches a part of a path that is long enough to be a credential, as in the webhook URLs of chat services.
var tokenSegment = regexp.MustCompile(`[^/?&=]{16,}`)

// Destination returns the kind of the rule's target, and its address without credentials.
func (r *Rule) Destination() Destination {
	address := redact.URL(r.URL)
	switch {
	case r.Kind != nil:
		return Destination{r.Kind.Name, address}
	case r.grpc():
		return Destination{"gRPC", address}
	}
	if parts := strings.SplitN(address, "/", 4); len(parts) == 4 { // the scheme, nothing, the host and the rest
		parts[3] = tokenSegment.ReplaceAllString(parts[3], redact.Hidden)
		address = strings.Join(parts, "/")
	}
	return Destination{"Webhook", address}
}
