package certs

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
)

// ShareTickets lets clients resume TLS 1.3 sessions with every server that has the same certificates as c, such as the other nodes of
// a cluster. It derives the session ticket key from the private keys, so the key changes with each renewal and is never stored or sent.
//
// This does not weaken forward secrecy, because crypto/tls performs a new key exchange when it resumes a TLS 1.3 session. A TLS 1.2
// ticket contains the secret that protects its connection, so those tickets keep random keys that rotate and stay in this process.
// So do all tickets if a private key cannot be exported.
func ShareTickets(c *tls.Config) {
	key, ok := ticketKey(c.Certificates)
	if !ok {
		return
	}
	shared, local := new(tls.Config), new(tls.Config)
	shared.SetSessionTicketKeys([][32]byte{key})
	keysFor := func(state tls.ConnectionState) *tls.Config {
		if state.Version >= tls.VersionTLS13 {
			return shared
		}
		return local
	}
	c.WrapSession = func(state tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		return keysFor(state).EncryptTicket(state, session)
	}
	c.UnwrapSession = func(ticket []byte, state tls.ConnectionState) (*tls.SessionState, error) {
		return keysFor(state).DecryptTicket(ticket, state)
	}
}

func ticketKey(pairs []tls.Certificate) (key [32]byte, ok bool) {
	var secret, leaves []byte
	for _, pair := range pairs {
		private, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
		if err != nil {
			return key, false
		}
		secret, leaves = append(secret, private...), append(leaves, pair.Certificate[0]...)
	}
	derived, err := hkdf.Key(sha256.New, secret, leaves, "innkeeper TLS 1.3 session tickets", len(key))
	copy(key[:], derived)
	return key, err == nil && len(secret) > 0
}
