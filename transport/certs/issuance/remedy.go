package issuance

import (
	"crypto/x509"
	"errors"
	"strings"

	"github.com/mholt/acmez/v3/acme"

	"innkeeper/cluster/tables"
)

const (
	otherName  = "this CA does not issue certificates for DOMAIN; correct node.tls.acme.domains, or name another CA in node.tls.acme.ca"
	otherEmail = "correct node.tls.acme.email"
	openPort   = "let the CA connect to DOMAIN on port 443, which must lead to node.listen of this cluster without a proxy that terminates TLS"
)

// remedies are what to do about the problems that a CA reports.
var remedies = map[string]string{
	acme.ProblemTypeConnection:              openPort,
	acme.ProblemTypeDNS:                     "create DNS records for DOMAIN that point to the nodes or their load balancer",
	acme.ProblemTypeTLS:                     openPort,
	acme.ProblemTypeUnauthorized:            openPort,
	acme.ProblemTypeIncorrectResponse:       openPort,
	acme.ProblemTypeCAA:                     "allow the CA in the CAA records of DOMAIN",
	acme.ProblemTypeRateLimited:             "wait: the CA limits how many certificates it issues, and how often an order may fail",
	acme.ProblemTypeRejectedIdentifier:      otherName,
	acme.ProblemTypeUnsupportedIdentifier:   otherName,
	acme.ProblemTypeInvalidContact:          otherEmail,
	acme.ProblemTypeUnsupportedContact:      otherEmail,
	acme.ProblemTypeExternalAccountRequired: "this CA requires external account binding, which Innkeeper does not support; name another CA in node.tls.acme.ca",
	acme.ProblemTypeAccountDoesNotExist:     "wait: the CA no longer knows this cluster's account, and the next order creates a new one",
}

// remedy is what to do about a failed order.
func remedy(err error, domain string) string {
	if p, refused := errors.AsType[acme.Problem](err); refused {
		if text, known := remedies[p.Type]; known {
			return strings.ReplaceAll(text, "DOMAIN", domain)
		}
		return "see what the CA reports"
	}
	if errors.Is(err, errDue) {
		return "correct the clock of this machine"
	}
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return "set node.tls.acme.ca_file to the root certificate of the CA's HTTPS endpoint"
	}
	if _, silent := errors.AsType[*tables.Unavailable](err); silent {
		return "wait until the cluster has a leader"
	}
	return "check node.tls.acme.ca, and that this node can connect to it"
}
