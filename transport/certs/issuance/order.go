package issuance

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"innkeeper/cluster/tables"
	"innkeeper/transport/web/httpclient"
)

const (
	// keepExpired is how long a certificate stays in the log after its end: for a cluster whose renewals fail.
	keepExpired = 30 * 24 * time.Hour
	// answerTimeout bounds one request to the CA.
	answerTimeout = 30 * time.Second
)

// order obtains a certificate and writes it to the log.
func (o *Orderer) order(ctx context.Context, domain string, limits *rateLimits) error {
	ctx, cancel := context.WithTimeout(ctx, orderFor)
	defer cancel()
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		conn, err := o.Dial(ctx, addr)
		if err == nil {
			limits.connected.Store(true)
		}
		return conn, err
	}
	transport := httpclient.NewTransport(httpclient.Options{Dial: dial, TLS: &tls.Config{RootCAs: o.Roots}, HTTP2: true, MaxHeaderBytes: 64 << 10})
	defer transport.CloseIdleConnections()
	limits.next = transport
	client := acmez.Client{
		Client:           &acme.Client{Directory: o.CA, HTTPClient: &http.Client{Transport: limits, Timeout: answerTimeout}, UserAgent: "innkeeper", PollTimeout: orderFor},
		ChallengeSolvers: map[string]acmez.Solver{acme.ChallengeTypeTLSALPN01: solver{o, domain}},
	}
	own, version, err := o.account(ctx, client.Client)
	if err != nil {
		return err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	chains, err := client.ObtainCertificateForSANs(ctx, own, key, []string{domain})
	if p, refused := errors.AsType[acme.Problem](err); refused && p.Type == acme.ProblemTypeAccountDoesNotExist {
		// The next order makes another account.
		_, forget := o.Log.Swap(ctx, tables.Put{Table: Table, Key: accountKey(o.CA, o.Email)}, version, true)
		return errors.Join(err, forget)
	}
	if err != nil {
		return err
	}
	if len(chains) == 0 {
		return errors.New("the CA has sent no certificate")
	}
	return o.store(ctx, domain, chains[0].ChainPEM, key)
}

// store writes a certificate to the log. It was issued and counts with the CA, so it is worth some patience.
func (o *Orderer) store(ctx context.Context, domain string, chain []byte, key crypto.Signer) error {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	c := certificate{Chain: string(chain), Key: string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))}
	pair, err := c.pair()
	if err != nil {
		return fmt.Errorf("the CA has sent a certificate that cannot be served: %w", err)
	}
	p, err := encode(certificateKey(o.CA, domain), c, pair.Leaf.NotAfter.Add(keepExpired))
	if err != nil {
		return err
	}
	for {
		_, err := o.Log.Put(ctx, p)
		if _, silent := errors.AsType[*tables.Unavailable](err); !silent || ctx.Err() != nil {
			return err
		}
	}
}

// account is the one of the cluster, which is made with the first order, and the version of its row.
func (o *Orderer) account(ctx context.Context, client *acme.Client) (acme.Account, uint64, error) {
	at := accountKey(o.CA, o.Email)
	if row, ok := o.Log.Row(Table, at); ok {
		a, err := decode[account](row)
		if err != nil {
			return a.Account, 0, err
		}
		key, err := x509.ParsePKCS8PrivateKey(a.Key)
		signer, ok := key.(crypto.Signer)
		if err != nil || !ok {
			return a.Account, 0, fmt.Errorf("the key in the row %s of the table %s cannot be used: %w", at, Table, err)
		}
		a.PrivateKey = signer
		return a.Account, row.Version, nil
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return acme.Account{}, 0, err
	}
	a := account{Account: acme.Account{TermsOfServiceAgreed: true, PrivateKey: key}}
	if o.Email != "" {
		a.Contact = []string{"mailto:" + o.Email}
	}
	if a.Key, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
		return a.Account, 0, err
	}
	if a.Account, err = client.NewAccount(ctx, a.Account); err != nil {
		return a.Account, 0, fmt.Errorf("creating an account: %w", err)
	}
	p, err := encode(at, a, time.Time{})
	if err != nil {
		return a.Account, 0, err
	}
	// Another node may have made one for another domain: the last one stays, and both are good.
	version, err := o.Log.Put(ctx, p)
	return a.Account, version, err
}

// solver has all nodes answer a challenge.
type solver struct {
	*Orderer
	domain string
}

// Present implements acmez.Solver.
func (s solver) Present(ctx context.Context, c acme.Challenge) error {
	p, err := encode(challengeKey(s.CA, s.domain), c, s.Clock.Now().Add(leaseFor))
	if err != nil {
		return err
	}
	version, err := s.Log.Put(ctx, p)
	if err != nil {
		return err
	}
	return s.Spread(ctx, Table, version)
}

// CleanUp implements acmez.Solver. A row that it cannot remove expires.
func (s solver) CleanUp(ctx context.Context, _ acme.Challenge) error {
	_, err := s.Log.Delete(ctx, Table, challengeKey(s.CA, s.domain))
	return err
}
