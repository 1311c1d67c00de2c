package node

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin"
	"innkeeper/transport/certs"
	"innkeeper/transport/certs/issuance"
)

// certificates are those of the listeners that speak TLS; nil for one that does not.
type certificates struct {
	clients, admin *certs.Keeper
	issued         *issuance.Served // of clients, before files
	issuance       issuance.Settings
}

// certificateSets are what the files of a configuration hold; nil for a listener without TLS.
type certificateSets struct{ clients, admin *certs.Set }

func loadCertificates(n *config.Node) (s certificateSets, err error) {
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

// beginning says whether a node could begin with the certificates at a time. With ACME a file of the client listener may have expired: it
// only serves names without a certificate from the CA, and Keeper logs its end.
func (s certificateSets) beginning(n *config.Node, now time.Time) error {
	if n.TLS.ACME.Enabled() && s.clients != nil && now.After(s.clients.Leaf().NotAfter) {
		s.clients = nil
	}
	return s.valid(now, certificates{})
}

// valid says which certificate clients would refuse now. The nil *Set of a listener without TLS is passed over, and so is one
// that has the certificate already in force: nothing is gained by refusing it.
func (s certificateSets) valid(now time.Time, inForce certificates) error {
	for _, l := range []struct {
		section string
		set     *certs.Set
		keeper  *certs.Keeper
	}{{"node.tls", s.clients, inForce.clients}, {"node.admin_tls", s.admin, inForce.admin}} {
		if l.set == nil || l.keeper != nil && l.keeper.Has(l.set) {
			continue
		}
		if err := l.set.Valid(now); err != nil {
			return fmt.Errorf("%s.%w", l.section, err)
		}
	}
	return nil
}

// CheckCertificates says whether a node could serve with the certificates of a configuration now.
func CheckCertificates(c config.Config) error {
	s, err := loadCertificates(&c.Node)
	if err == nil {
		err = s.beginning(&c.Node, time.Now())
	}
	return err
}

func newCertificates(n *config.Node, log *slog.Logger) (c certificates, err error) {
	s, err := loadCertificates(n)
	if err == nil {
		err = s.beginning(n, time.Now())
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

// prepare reads the files of the configuration that is about to be in force, and returns what uses them. The same listeners have
// certificates as before. A listener keeps its own if the next configuration names other files, or none: that takes a restart, and the
// files that now names may be gone.
func (c certificates) prepare(now, next *config.Node) (use func(), err error) {
	named := *now
	if now.TLS.Files() != next.TLS.Files() {
		named.TLS = config.ListenTLS{}
	}
	if now.AdminTLS.Files() != next.AdminTLS.Files() {
		named.AdminTLS = config.AdminTLS{}
	}
	s, err := loadCertificates(&named)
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

// renameCertificates takes over the names of files. Whether a listener speaks TLS, and asks for certificates, changes with a
// restart only, and so does all about ACME.
func renameCertificates(now, next *config.Node) {
	if none := (certs.Files{}); now.TLS.Files() != none && next.TLS.Files() != none {
		now.TLS.CertFile, now.TLS.KeyFile = next.TLS.CertFile, next.TLS.KeyFile
	}
	if (now.AdminTLS == config.AdminTLS{}) == (next.AdminTLS == config.AdminTLS{}) && (now.AdminTLS.ClientCAFile == "") == (next.AdminTLS.ClientCAFile == "") {
		now.AdminTLS = next.AdminTLS
	}
}

// run follows the files until ctx ends.
func (c certificates) run(ctx context.Context) {
	var wait sync.WaitGroup
	for _, k := range []*certs.Keeper{c.clients, c.admin} {
		if k != nil {
			wait.Go(func() { k.Run(ctx) })
		}
	}
	wait.Wait()
}

// overClients serves TLS on the client listener if it has certificates, or will have some.
func (c certificates) overClients(l net.Listener) net.Listener {
	if c.issued != nil {
		return c.issued.Listener(l)
	}
	return over(l, c.clients)
}

// over serves TLS on a listener if there is a certificate for it.
func over(l net.Listener, k *certs.Keeper) net.Listener {
	if k == nil {
		return l
	}
	return k.Listener(l)
}

// stats are when the certificates end, the first one where a listener has several.
func (c certificates) stats() (out []admin.CertificateStats) {
	if end, ok := c.clientsUntil(); ok {
		out = append(out, admin.CertificateStats{Listener: "clients", Expires: end})
	}
	if c.admin != nil {
		_, end := c.admin.Validity()
		out = append(out, admin.CertificateStats{Listener: "admin", Expires: end})
	}
	return out
}

// began are metrics of when the certificates in stats began: how much time is left means little without their lifetime.
func (c certificates) began() (list []prometheus.Collector) {
	add := func(listener string, from func() time.Time) {
		list = append(list, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "innkeeper_certificate_valid_from_timestamp_seconds", Help: "Start of validity of a listener's certificate (clients or admin), as a Unix timestamp.",
			ConstLabels: prometheus.Labels{"listener": listener},
		}, func() float64 { return float64(from().Unix()) }))
	}
	if c.clients != nil || c.issued != nil {
		add("clients", func() time.Time { from, _, _ := c.clientsValidity(); return from })
	}
	if c.admin != nil {
		add("admin", func() time.Time { from, _ := c.admin.Validity(); return from })
	}
	return list
}

// clientsUntil is when the first certificate of the client listener ends: 1970 while one is to be issued. ok: it speaks TLS.
func (c certificates) clientsUntil() (end time.Time, ok bool) {
	_, end, ok = c.clientsValidity()
	return end, ok
}

// clientsValidity is clientsUntil, and when that certificate began.
func (c certificates) clientsValidity() (from, until time.Time, ok bool) {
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

// newOrderer makes what orders the certificates of the client listener; nil without ACME.
func (b *boot) newOrderer() *issuance.Orderer {
	if b.node.certs.issued == nil {
		return nil
	}
	return issuance.New(issuance.Config{
		Settings: b.node.certs.issuance, Log: partitionLog{b.store}, Node: b.node.disk.NodeID(), Members: b.liveCore, Spread: b.spread, Dial: b.node.net.Dial, Logger: b.log,
		Clock: b.clock,
	})
}

// applyCertificates serves what the partition log has now.
func (b *boot) applyCertificates(rows []tables.Row) {
	if b.orderer != nil {
		b.node.certs.issued.Apply(rows)
		b.orderer.Changed()
	}
}

// guard lets in who has shown a certificate, where the admin listener asks for one. Probes of Kubernetes have none. Browsers show
// theirs on behalf of any page, so pages of others may change nothing.
func (b *boot) guard(next http.Handler) http.Handler {
	if b.node.cfg.Node.AdminTLS.ClientCAFile == "" {
		return next
	}
	return b.node.certs.admin.Guard(http.NewCrossOriginProtection().Handler(next), "/healthz", "/readyz")
}
