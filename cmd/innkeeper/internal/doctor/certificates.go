package doctor

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
)

const chainRemedy = "serve the full chain: append the intermediate certificates to the server's certificate file, or use your ACME client's fullchain.pem"

func isSelfIssued(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

// judgeHandshake describes an error of the first request. The command does not download a certificate's issuer, so it cannot always
// tell a missing intermediate from an unknown private root. Public CAs name a URL of the issuer, and their roots never sign for servers.
func judgeHandshake(err error) result {
	refused, isCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	_, unknownIssuer := errors.AsType[x509.UnknownAuthorityError](err)
	if !isCertificate || !unknownIssuer {
		return failure(err, "")
	}
	sent := refused.UnverifiedCertificates
	leaf := sent[0]
	if slices.ContainsFunc(sent, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, leaf.RawIssuer) }) {
		return failure(err, "")
	}
	r := report(failed, "the intermediate certificate is missing: the server does not send the issuer %q, which is not a trusted root", leaf.Issuer)
	if len(leaf.IssuingCertificateURL) > 0 {
		return r.remedy(chainRemedy)
	}
	return r.remedy(chainRemedy + "; only if that issuer is the root of your private CA, pass it with --ca-file")
}

// unsentIntermediate returns an intermediate that this machine has supplied itself, from --ca-file or through its operating system.
// It returns nil if the server's certificates form a complete chain.
func unsentIntermediate(state *tls.ConnectionState) (unsent *x509.Certificate) {
	for _, chain := range state.VerifiedChains {
		i := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
			return !isSelfIssued(c) && !slices.ContainsFunc(state.PeerCertificates, c.Equal)
		})
		if i < 0 {
			return nil
		}
		unsent = chain[i]
	}
	return unsent
}
