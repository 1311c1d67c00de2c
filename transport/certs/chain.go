package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"slices"
	"time"
)

// servedPath returns the certificates of a served chain that clients have to accept: the leaf, which is first, and each
// intermediate up to an authority that clients know. It leaves out a root and cross-signatures above a system root, because
// clients use their own copies. Of several certificates for the same issuer, it takes the one that expires last.
func (f Files) servedPath(chain []*x509.Certificate) ([]*x509.Certificate, error) {
	path := chain[:1:1]
	for {
		last := path[len(path)-1]
		var issuer, namesake *x509.Certificate
		for _, c := range chain {
			switch {
			case slices.Contains(path, c) || !bytes.Equal(last.RawIssuer, c.RawSubject):
			case !signedBy(last, c):
				namesake = c
			case issuer == nil || c.NotAfter.After(issuer.NotAfter):
				issuer = c
			}
		}
		switch {
		case issuer == nil && namesake == nil, issuer != nil && selfSigned(issuer), trustedBySystem(last):
			return path, nil
		case issuer == nil:
			return path, wrong(certFile, "certificate %q in %s was not signed with the key of the %q that follows it; use the chain that the CA issued with it",
				last.Subject, f.Cert, namesake.Subject)
		}
		path = append(path, issuer)
	}
}

func signedBy(c, issuer *x509.Certificate) bool {
	err := issuer.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
	_, insecure := errors.AsType[x509.InsecureAlgorithmError](err)
	return err == nil || insecure || errors.Is(err, x509.ErrUnsupportedAlgorithm) // clients may support more than Go does
}

func selfSigned(c *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, c.RawSubject) && signedBy(c, c)
}

func trustedBySystem(c *x509.Certificate) bool {
	_, err := c.Verify(x509.VerifyOptions{KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return err == nil
}

// expiresFirst returns the certificate whose expiry ends the validity of the chain.
func (s *Set) expiresFirst() *x509.Certificate {
	return slices.MinFunc(s.path, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}

// Valid returns the reason why clients refuse the certificate or its chain at a time, or nil.
func (s *Set) Valid(now time.Time) error {
	for i, c := range s.path {
		what, remedy := "the certificate", "renew it"
		if i > 0 {
			what, remedy = "the intermediate certificate \""+c.Subject.String()+"\"", "get the current chain from the CA"
		}
		// The texts do not contain now, so that a Keeper logs each of them once.
		switch {
		case now.After(c.NotAfter):
			return wrong(certFile, "%s in %s expired on %s; %s", what, s.files.Cert, day(c.NotAfter), remedy)
		case now.Before(c.NotBefore):
			return wrong(certFile, "%s in %s is valid only from %s on; correct this machine's clock, or wait", what, s.files.Cert, day(c.NotBefore))
		}
	}
	return s.broken
}
