package dispatch

import (
	"regexp"
	"strings"

	"innkeeper/transport/web/redact"
)

// Destination describes a rule's target to the role viewer.
type Destination struct {
	Kind    string `json:"kind"`
	Address string `json:"address"`
}

// A path can contain a credential, as in the webhook URLs of chat services. Only short lowercase words and versions are shown.
var (
	segment     = regexp.MustCompile(`[^/?&=]+`)
	wordSegment = regexp.MustCompile(`^(?:[a-z._-]{1,15}|v\d{1,2})$`)
)

func hideUnlessWord(s string) string {
	if wordSegment.MatchString(s) {
		return s
	}
	return redact.Hidden
}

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
		parts[3] = segment.ReplaceAllStringFunc(parts[3], hideUnlessWord)
		address = strings.Join(parts, "/")
	}
	return Destination{"Webhook", address}
}
