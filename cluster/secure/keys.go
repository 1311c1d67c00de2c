package secure

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"log/slog"
	"math/big"
	"slices"
	"sync"
	"sync/atomic"
)

// Plaintext in a list of secrets also lets in nodes that have no secret.
const Plaintext = "plaintext"

// MinLength is that of a secret, in bytes: 128 random bits as hexadecimal digits. Whoever listens to a handshake can try guesses
// without asking a node, so a secret has to be random.
const MinLength = 32

// NewSecret returns 256 random bits as text. It does not begin like a flag of a command line.
func NewSecret() string {
	for b := make([]byte, 32); ; {
		rand.Read(b) // never fails
		if text := base64.RawURLEncoding.EncodeToString(b); text[0] != '-' {
			return text
		}
	}
}

// Mode says who is let in.
type Mode string

// The modes.
const (
	Open    Mode = "open"    // everybody: there is no secret
	Closing Mode = "closing" // everybody: there is a secret, and Plaintext
	Closed  Mode = "closed"  // nodes with the secret
)

// Keys are the secrets of a node and the connections that were made with them. A nil *Keys is one without secrets.
type Keys struct {
	log   *slog.Logger
	inUse atomic.Pointer[list]
	peers peers

	mu    sync.Mutex
	conns map[*conn]struct{}
}

// list is what a list of secrets stands for.
type list struct {
	keys  []*key // the preferred one first
	plain bool   // whether plain text is allowed
}

// key is what one secret stands for.
type key struct {
	name   string // public: it tells secrets apart and proves nothing
	cert   tls.Certificate
	public ed25519.PublicKey
	seal   cipher.AEAD
}

// New derives the keys of a list of secrets, of which Plaintext may be one.
func New(log *slog.Logger, secrets []string) (*Keys, error) {
	k := &Keys{log: log, conns: map[*conn]struct{}{}}
	k.peers.log = log
	return k, k.Set(secrets)
}

// Set replaces the secrets. Connections that the new ones do not allow end. On an error nothing has changed.
func (k *Keys) Set(secrets []string) error {
	l := &list{plain: len(secrets) == 0}
	for _, s := range secrets {
		if s == Plaintext {
			l.plain = true
			continue
		}
		derived, err := derive(s)
		if err != nil {
			return err
		}
		l.keys = append(l.keys, derived)
	}
	k.inUse.Store(l)
	k.peers.forgetAll()
	k.mu.Lock()
	defer k.mu.Unlock()
	for c := range k.conns {
		if !l.allows(c.with) {
			c.Conn.Close()
		}
	}
	return nil
}

// Mode says who is let in now.
func (k *Keys) Mode() Mode {
	if k == nil {
		return Open
	}
	switch l := k.inUse.Load(); {
	case !l.plain:
		return Closed
	case len(l.keys) > 0:
		return Closing
	}
	return Open
}

// derive computes the keys of one secret.
func derive(secret string) (*key, error) {
	if len(secret) < MinLength {
		return nil, fmt.Errorf("a cluster secret has %d characters; it must have at least %d", len(secret), MinLength)
	}
	from := func(use string, n int) []byte {
		b, err := hkdf.Key(sha256.New, []byte(secret), nil, "innkeeper cluster 1: "+use, n)
		if err != nil {
			panic(err) // only for lengths that HKDF cannot serve
		}
		return b
	}
	private := ed25519.NewKeyFromSeed(from("node key", ed25519.SeedSize))
	public := private.Public().(ed25519.PublicKey)
	// TLS needs a certificate to carry the key. Nothing else in it is looked at.
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(nil, template, template, public, private)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(from("gossip packets", 32))
	if err != nil {
		return nil, err
	}
	seal, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	return &key{
		name: "innkeeper/1 " + hex.EncodeToString(from("name", 8)), public: public, seal: seal,
		cert: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private},
	}, nil
}

// named is the first key that has one of some names, nil if none has.
func (l *list) named(names ...string) *key {
	for _, k := range l.keys {
		if slices.Contains(names, k.name) {
			return k
		}
	}
	return nil
}

// allows says whether a connection may go on that was made with a key, nil being none.
func (l *list) allows(with *key) bool {
	if with == nil {
		return l.plain
	}
	return l.named(with.name) != nil
}

// track makes Set reach a connection. It is false if Set has just forbidden it.
func (k *Keys) track(c *conn) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.inUse.Load().allows(c.with) {
		return false
	}
	k.conns[c] = struct{}{}
	return true
}

func (k *Keys) untrack(c *conn) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.conns, c)
}
