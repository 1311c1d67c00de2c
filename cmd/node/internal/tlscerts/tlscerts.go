// Package tlscerts holds the certificates of a node's client and admin listeners, which come from files or from an ACME CA.
package tlscerts

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/transport/admin"
	"innkeeper/transport/certs"
	"innkeeper/transport/certs/issuance"
	"innkeeper/transport/egress"
)

// Set outlives boots. A field is nil if the listener has no such certificate.
type Set struct {
	clients, admin *certs.Keeper
	issued         *issuance.Served // for the client listener; takes precedence over clients
	issuance       issuance.Settings
}

// fileContents are the certificates that a configuration names. A field is nil for a listener without TLS.
type fileContents struct{ clients, admin *certs.Set }

func readFiles(n *config.Node) (s fileContents, err error) {
	load := func(section string, files certs.Files) (set *certs.Set) {
		if err == nil && files != (certs.Files{}) {
			if set, err = files.Load(); err != nil {
				err = fmt.Errorf("%s.%w", section, err)
			}
		}
		return set
	}
	s.clients, s.admin = load("node.tls", n.TLS.Files()), load("node.admin_tls", n.AdminTLS.Files())
	return s, err
}

// validAtStart returns an error if a node could not start with the certificates. With ACME, the file of the client listener may have
// expired, because it serves only names that have no certificate from the CA.
func (s fileContents) validAtStart(n *config.Node, now time.Time) error {
	if n.TLS.ACME.Enabled() && s.clients != nil && now.After(s.clients.Leaf().NotAfter) {
		s.clients = nil
	}
	return s.valid(now, Set{})
}

// valid returns an error if clients would refuse a certificate now. It skips certificates that are already in use.
func (s fileContents) valid(now time.Time, inUse Set) error {
	for _, l := range []struct {
		section string
		set     *certs.Set
		keeper  *certs.Keeper
	}{{"node.tls", s.clients, inUse.clients}, {"node.admin_tls", s.admin, inUse.admin}} {
		if l.set == nil || l.keeper != nil && l.keeper.Has(l.set) {
			continue
		}
		if err := l.set.Valid(now); err != nil {
			return fmt.Errorf("%s.%w", l.section, err)
		}
	}
	return nil
}

// Check returns an error if a node could not start with the certificates of a configuration now.
func Check(c config.Config) error {
	s, err := readFiles(&c.Node)
	if err == nil {
		err = s.validAtStart(&c.Node, time.Now())
	}
	return err
}

// Load reads the certificates of a configuration.
func Load(n *config.Node, log *slog.Logger) (c Set, err error) {
	s, err := readFiles(n)
	if err == nil {
		err = s.validAtStart(n, time.Now())
	}
	if err != nil {
		return c, err
	}
	if s.clients != nil {
		c.clients = certs.New(s.clients, log.With("listener", "node.listen"))
	}
	if n.TLS.ACME.Enabled() {
		if c.issuance, err = n.TLS.ACME.Settings(); err != nil {
			return c, fmt.Errorf("node.tls.acme.ca_file: %w", err)
		}
		c.issuance.Fingerprint = orderFingerprint(n)
		var files func(*tls.ClientHelloInfo) (*tls.Config, error)
		if c.clients != nil {
			files = c.clients.Config
		}
		if c.issued, err = issuance.NewServed(c.issuance, files, log.With("listener", "node.listen")); err != nil {
			return c, err
		}
	}
	if s.admin != nil {
		c.admin = certs.New(s.admin, log.With("listener", "node.admin_listen"))
	}
	return c, nil
}

// Prepare reads the files of a reloaded configuration, and returns a function that puts them into use. A listener keeps its certificate if
// next differs from now, because that change requires a restart and the files that now names may be gone.
func (c Set) Prepare(now, next *config.Node) (use func(), err error) {
	named := *now
	if now.TLS.Files() != next.TLS.Files() {
		named.TLS = config.ListenTLS{}
	}
	if now.AdminTLS.Files() != next.AdminTLS.Files() {
		named.AdminTLS = config.AdminTLS{}
	}
	s, err := readFiles(&named)
	if err == nil {
		err = s.valid(time.Now(), c)
	}
	if err != nil {
		return nil, err
	}
	return func() {
		if s.clients != nil {
			c.clients.Use(s.clients)
		}
		if s.admin != nil {
			c.admin.Use(s.admin)
		}
	}, nil
}

// TakeFileNames copies the names of certificate files from next to now. Turning TLS or client certificates on or off requires a restart,
// as does any change to ACME.
func TakeFileNames(now, next *config.Node) {
	if none := (certs.Files{}); now.TLS.Files() != none && next.TLS.Files() != none {
		now.TLS.CertFile, now.TLS.KeyFile = next.TLS.CertFile, next.TLS.KeyFile
	}
	if (now.AdminTLS == config.AdminTLS{}) == (next.AdminTLS == config.AdminTLS{}) && (now.AdminTLS.ClientCAFile == "") == (next.AdminTLS.ClientCAFile == "") {
		now.AdminTLS = next.AdminTLS
	}
}

// Run reloads changed files until ctx ends.
func (c Set) Run(ctx context.Context) {
	var wait sync.WaitGroup
	for _, k := range []*certs.Keeper{c.clients, c.admin} {
		if k != nil {
			wait.Go(func() { k.Run(ctx) })
		}
	}
	wait.Wait()
}

// ClientListener adds TLS to the client listener, if it is configured.
func (c Set) ClientListener(l net.Listener) net.Listener {
	if c.issued != nil {
		return c.issued.Listener(l)
	}
	return withTLS(l, c.clients)
}

// AdminListener adds TLS to the admin listener, if it is configured.
func (c Set) AdminListener(l net.Listener) net.Listener { return withTLS(l, c.admin) }

func withTLS(l net.Listener, k *certs.Keeper) net.Listener {
	if k == nil {
		return l
	}
	return k.Listener(l)
}

// Stats returns when the certificates expire. For a listener with several, it returns the earliest.
func (c Set) Stats() (out []admin.CertificateStats) {
	if _, end, ok := c.ClientValidity(); ok {
		out = append(out, admin.CertificateStats{Listener: "clients", Expires: end})
	}
	if c.admin != nil {
		_, end := c.admin.Validity()
		out = append(out, admin.CertificateStats{Listener: "admin", Expires: end})
	}
	return out
}

// Collectors returns metrics of when the certificates in Stats became valid.
func (c Set) Collectors() (list []prometheus.Collector) {
	add := func(listener string, from func() time.Time) {
		list = append(list, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "innkeeper_certificate_valid_from_timestamp_seconds", Help: "Start of validity of a listener's certificate (clients or admin), as a Unix timestamp.",
			ConstLabels: prometheus.Labels{"listener": listener},
		}, func() float64 { return float64(from().Unix()) }))
	}
	if c.clients != nil || c.issued != nil {
		add("clients", func() time.Time { from, _, _ := c.ClientValidity(); return from })
	}
	if c.admin != nil {
		add("admin", func() time.Time { from, _ := c.admin.Validity(); return from })
	}
	return list
}

// ClientValidity returns the validity of the client listener's certificate that expires first. until is in 1970 while a certificate is
// yet to be issued. ok is false without TLS.
func (c Set) ClientValidity() (from, until time.Time, ok bool) {
	if c.clients != nil {
		from, until = c.clients.Validity()
		ok = true
	}
	if c.issued != nil {
		if begin, end := c.issued.Validity(); !ok || end.Before(until) {
			from, until, ok = begin, end, true
		}
	}
	return from, until, ok
}

// ClientTLS reports whether the client listener uses TLS.
func (c Set) ClientTLS() bool { return c.clients != nil || c.issued != nil }

// AdminTLS reports whether the admin listener uses TLS.
func (c Set) AdminTLS() bool { return c.admin != nil }

// RequireClientCertificate guards the admin listener. It exempts the probes, because Kubernetes has no certificate. It also refuses
// cross-origin changes, because browsers present their certificate on behalf of any page.
func (c Set) RequireClientCertificate(next http.Handler) http.Handler {
	return c.admin.Guard(http.NewCrossOriginProtection().Handler(next), "/healthz", "/readyz")
}

// StartACME adds the ordering of certificates to a boot, if ACME is configured.
func (c Set) StartACME(env *component.Env, view *clusterview.View, group *component.Group, onLease func(func())) {
	if c.issued == nil {
		return
	}
	orderer := issuance.New(issuance.Config{
		Settings: c.issuance, Log: view.Log, Node: env.NodeID, Members: view.LiveCore, Spread: view.Tables.Spread,
		Dial: egress.Trusted(env.Dial), Clock: view.Clock, Logger: env.Logger,
	})
	var rows tables.Copy[tables.Row]
	view.Follow(tables.Handler{Table: issuance.Table, Update: func(changes tables.Changes) {
		rows.Update(changes, func(row tables.Row) (tables.Row, bool) { return row, true })
		c.issued.Apply(slices.Collect(rows.Values()))
		orderer.Changed()
	}})
	onLease(c.issued.CaughtUp)
	group.Go(orderer.Run)
}
