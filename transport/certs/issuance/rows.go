package issuance

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"innkeeper/cluster/tables"
)

// Table is the table of the partition log that holds all rows of this package. Their values are JSON.
const Table = "certificates"

// Keys name the CA as well: while the configuration of the nodes changes one by one, each CA has rows of its own.
func certificateKey(ca, domain string) string { return "certificate/" + domain + "/" + ca }
func challengeKey(ca, domain string) string   { return "challenge/" + domain + "/" + ca }
func leaseKey(ca, domain string) string       { return "lease/" + domain + "/" + ca }
func accountKey(ca, email string) string      { return "account/" + email + "/" + ca }

// certificate is a row with what a domain is served with, in PEM form.
type certificate struct {
	Chain string `json:"chain"`
	Key   string `json:"key"`
}

func (c certificate) pair() (tls.Certificate, error) {
	return tls.X509KeyPair([]byte(c.Chain), []byte(c.Key))
}

// lease is a row with who may order a certificate. Nobody else may until it ends.
type lease struct {
	Node     string `json:"node,omitempty"` // "": nobody; the last order has failed
	UntilMs  int64  `json:"until_ms"`
	Failures int    `json:"failures,omitempty"` // in a row
	// Tried has the fingerprints of the settings with which those orders have failed. Nodes with different settings each add their own,
	// so that they do not keep ending each other's pause.
	Tried []string `json:"tried,omitempty"`
}

// triedMax bounds lease.Tried.
const triedMax = 16

// admits reports whether a node with a fingerprint may end the pause after a failure early.
func (l lease) admits(fingerprint string) bool {
	paused := l.Node == ""
	known := len(l.Tried) > 0 // a lease from below feature level 8 has no settings
	return paused && known && len(l.Tried) < triedMax && !slices.Contains(l.Tried, fingerprint)
}

// triedWith returns Tried with another fingerprint.
func (l lease) triedWith(fingerprint string) []string {
	if len(l.Tried) >= triedMax || slices.Contains(l.Tried, fingerprint) {
		return l.Tried
	}
	return append(slices.Clone(l.Tried), fingerprint)
}

// account is a row with the account of the cluster.
type account struct {
	acme.Account
	Key []byte `json:"key"` // PKCS #8
}

// decode reads the value of a row. A row that is missing is the zero value.
func decode[T any](row tables.Row) (v T, err error) {
	if len(row.Value) == 0 {
		return v, nil
	}
	if err = json.Unmarshal(row.Value, &v); err != nil {
		err = fmt.Errorf("row %s of the table %s cannot be read: %w", row.Key, Table, err)
	}
	return v, err
}

// encode makes a row, which the log drops at a time; the zero time is never.
func encode(key string, value any, expires time.Time) (tables.Put, error) {
	b, err := json.Marshal(value)
	p := tables.Put{Table: Table, Key: key, Value: b}
	if !expires.IsZero() {
		p.ExpireMs = expires.UnixMilli()
	}
	return p, err
}
