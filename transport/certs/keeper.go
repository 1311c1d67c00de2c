package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/sleep"
)

const (
	// every is how often the files are read. Reading finds all ways in which they are replaced, on all file systems.
	every = 10 * time.Second
	// warnBefore is how long before the end of a certificate its renewal is overdue, unless it is a short-lived one.
	warnBefore = 30 * 24 * time.Hour
	// remindEvery is how often the same is logged again.
	remindEvery = 24 * time.Hour
)

// Keeper has the certificate of one listener.
type Keeper struct {
	log *slog.Logger
	now atomic.Pointer[force]

	mu      sync.Mutex
	failure string    // of the last look at the files
	told    string    // the failure that was logged
	warned  time.Time // when the end of the certificate was logged
	expired bool      // what was logged then
}

// force is what new connections use.
type force struct {
	*Set
	config *tls.Config
}

// New returns a keeper that begins with a set. The logger has an attribute that names the listener.
func New(s *Set, log *slog.Logger) *Keeper {
	k := &Keeper{log: log}
	k.Use(s)
	return k
}

// Use has new connections served with a set. Those that are there go on.
func (k *Keeper) Use(s *Set) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.use(s)
}

// Has reports whether a set is in force.
func (k *Keeper) Has(s *Set) bool {
	was := k.now.Load()
	return was != nil && bytes.Equal(was.text, s.text) && was.files == s.files
}

func (k *Keeper) use(s *Set) {
	k.failure, k.told = "", ""
	if k.Has(s) {
		return
	}
	c := &tls.Config{
		Certificates: []tls.Certificate{s.pair},
		NextProtos:   []string{"http/1.1"}, // WebSocket and event streams take over their connection
	}
	if s.clients != nil {
		c.ClientAuth, c.ClientCAs = tls.VerifyClientCertIfGiven, s.clients
		c.SessionTicketsDisabled = true // a session must not outlive the authority of its certificate
	}
	ShareTickets(c)
	k.now.Store(&force{s, c})
	k.warned = time.Time{}
	k.log.Info("certificate loaded", "file", s.files.Cert, "names", strings.Join(s.names(), ","), "until", day(s.expiresFirst().NotAfter))
	if len(s.names()) == 0 {
		k.log.Warn("the certificate names no host, and clients refuse it; issue one with a subjectAltName", "file", s.files.Cert)
	}
}

// Validity is from when until when the served certificate is valid, or the intermediate that expires before it.
func (k *Keeper) Validity() (from, until time.Time) {
	first := k.now.Load().expiresFirst()
	return first.NotBefore, first.NotAfter
}

// Listener serves TLS on the connections of another listener. Connections are of the type *tls.Conn.
func (k *Keeper) Listener(l net.Listener) net.Listener {
	return Listen(l, k.Config)
}

// Config is what a new connection uses.
func (k *Keeper) Config(*tls.ClientHelloInfo) (*tls.Config, error) { return k.now.Load().config, nil }

// Run follows the files until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		k.look(time.Now())
		if !sleep.Until(ctx, tick.C) {
			return
		}
	}
}

// look reads the files, and uses them if they have changed and can be used.
func (k *Keeper) look(now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	was := k.now.Load()
	s, err := was.files.Load()
	if err == nil && !k.Has(s) {
		err = s.Valid(now)
	}
	if err != nil {
		k.fail(err.Error())
	} else {
		k.use(s)
	}
	k.remind(now)
}

// fail logs why the files cannot be used, once, and not before they were found so twice: they may be about to be replaced one
// after the other.
func (k *Keeper) fail(text string) {
	if text == k.failure && text != k.told {
		k.told = text
		k.log.Error("certificate reload failed; keeping the old certificate", "err", text)
	}
	k.failure = text
}

// ExpiresSoon reports whether a certificate is in the last quarter of its lifetime, and has at most 30 days left.
func ExpiresSoon(c *x509.Certificate, now time.Time) bool {
	return c.NotAfter.Sub(now) <= min(warnBefore, c.NotAfter.Sub(c.NotBefore)/4)
}

// remind logs that the certificate in effect ends soon.
func (k *Keeper) remind(now time.Time) {
	first, file := k.now.Load().expiresFirst(), k.now.Load().files.Cert
	left := first.NotAfter.Sub(now)
	if !ExpiresSoon(first, now) {
		return
	}
	if again := k.warned.Add(remindEvery); now.Before(again) && k.expired == (left <= 0) {
		return
	}
	k.warned, k.expired = now, left <= 0
	if k.expired {
		k.log.Error("the certificate has expired, and clients refuse it; renew it", "file", file, "subject", first.Subject.String(), "expired", day(first.NotAfter))
		return
	}
	k.log.Warn("the certificate expires soon; renew it", "file", file, "subject", first.Subject.String(), "until", day(first.NotAfter), "left", left.Round(time.Minute).String())
}
