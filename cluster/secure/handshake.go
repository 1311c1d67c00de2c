package secure

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"syscall"
)

// alertNoProtocol is the TLS alert with which a node answers whose secrets are others, or that has none.
const alertNoProtocol tls.AlertError = 120

// refusal is that alert as a record, for nodes that have no secret and thus no TLS.
var refusal = []byte{recordAlert, 3, 3, 0, 2, 2, byte(alertNoProtocol)}

// The first bytes of TLS records. Those of plain text are ASCII letters on the cluster port, and below 14 or 244 in gossip.
const (
	recordAlert     = 21
	recordHandshake = 22
)

var (
	errOtherSecret = errors.New("its cluster.secrets are different or not set")
	errNoSecret    = errors.New("it closed the connection, which usually means that it has no cluster.secrets")
	errRequired    = errors.New(Required)
	errNoProof     = errors.New("secure: the peer did not prove that it has the cluster secret")
)

// keyExchanges are the groups that nodes offer. With Go's default list, each dial would also generate a P-384 key that no node uses,
// which is about 20% of a handshake's CPU time.
var keyExchanges = []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256, tls.CurveP384}

// base is what both ends of a handshake have in common.
func base() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, CurvePreferences: keyExchanges, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}
}

// prove refuses peers that do not have the private key of a secret. That the peer has the one to the certificate which it shows,
// the handshake proves.
func (k *key) prove(s tls.ConnectionState) error {
	if len(s.PeerCertificates) == 1 && s.NegotiatedProtocol == k.name && s.PeerCertificates[0].PublicKeyAlgorithm == x509.Ed25519 &&
		k.public.Equal(s.PeerCertificates[0].PublicKey.(ed25519.PublicKey)) {
		return nil
	}
	return errNoProof
}

// dial is the handshake of the end that dials. with is the key that it agreed on.
func (l *list) dial() (cfg *tls.Config, with **key) {
	var agreed *key
	cfg = base()
	for _, k := range l.keys {
		cfg.NextProtos = append(cfg.NextProtos, k.name)
	}
	cfg.InsecureSkipVerify = true // there is no authority: see prove
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		if agreed = l.named(s.NegotiatedProtocol); agreed == nil {
			return errNoProof
		}
		return agreed.prove(s)
	}
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &agreed.cert, nil }
	return cfg, &agreed
}

// accept is the handshake of the end that was dialed. with is the key that it agreed on, nil if there was none in common. The handshake
// calls refuse if the peer has a different secret, before it tells the peer.
func (l *list) accept(refuse func()) (cfg *tls.Config, with **key) {
	var agreed *key
	cfg = base()
	cfg.NextProtos = []string{l.keys[0].name} // refuses whoever offers others
	cfg.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		if agreed = l.named(h.SupportedProtos...); agreed == nil {
			refuse()
			return nil, nil
		}
		cfg := base()
		cfg.NextProtos = []string{agreed.name}
		cfg.Certificates = []tls.Certificate{agreed.cert}
		cfg.ClientAuth = tls.RequireAnyClientCert // which prove judges
		cfg.VerifyConnection = func(s tls.ConnectionState) error {
			err := agreed.prove(s)
			if err != nil {
				refuse()
			}
			return err
		}
		return cfg, nil
	}
	return cfg, &agreed
}

// reason is why the other end did not take part in a handshake, as far as that has to do with secrets; else nil.
func reason(err error) error {
	op, ok := errors.AsType[*net.OpError](err)
	switch {
	case ok && op.Op == "remote error" && op.Err.Error() == alertNoProtocol.Error(), errors.Is(err, errNoProof):
		return errOtherSecret
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return errNoSecret
	}
	return nil
}
