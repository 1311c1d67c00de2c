package config

import (
	"errors"
	"fmt"
	"path"

	"innkeeper/transport/egress"
)

// Outbound controls the connections that a node opens to anything outside the cluster.
type Outbound struct {
	Proxy         string   `koanf:"proxy" help:"URL of an HTTP proxy, optionally with a user and password. Connections of all protocols are tunneled through it with CONNECT. Apps cannot reach private addresses through it." example:"http://proxy.internal:3128"`
	NoProxy       []string `koanf:"no_proxy" help:"Domains, IP addresses and ranges to connect to without the proxy. A domain includes its subdomains. Loopback addresses never use the proxy." example:"[svc.cluster.local, 10.0.0.0/8]"`
	ProxyResolves bool     `koanf:"proxy_resolves" help:"Send host names to the proxy instead of addresses that the node has looked up and checked. The proxy must then refuse names with private addresses itself."`
	DenyPrivate   bool     `koanf:"deny_private" help:"Refuse direct connections to loopback, private and link-local addresses for the apps of your own accounts too. For the apps of customers, they are refused regardless of this setting. allow_private lists the exceptions for both."`
	AllowPrivate  []string `koanf:"allow_private" help:"Domains, IP addresses, ranges and Unix sockets that all apps may connect to although they are private." example:"[hooks.internal, 10.1.0.0/16]"`
	Only          []string `koanf:"only" help:"Refuse all outgoing connections except to these domains, IP addresses, ranges and Unix sockets. An entry can have a port. An empty list refuses nothing." example:"[example.com, 10.1.0.7:5432]"`
	AllowInCopy   []string `koanf:"allow_in_copy" help:"The only destinations of a cluster that was created by innkeeper restore --copy, in the format of outbound.only. Other clusters ignore it." example:"[staging.example.com]"`
}

// Policy returns the settings in the form that the dialer uses.
func (o *Outbound) Policy() (egress.Policy, error) {
	var failure error
	policy := o.parse(func(key, format string, args ...any) {
		failure = errors.Join(failure, fmt.Errorf(key+": "+format, args...))
	})
	return policy, failure
}

func (c checker) outbound() { c.customerTargets(new(c.cfg.Outbound.parse(c.bad))) }

func (o *Outbound) parse(bad func(key, format string, args ...any)) egress.Policy {
	policy := egress.Policy{ProxyResolves: o.ProxyResolves, DenyPrivate: o.DenyPrivate}
	if o.Proxy != "" {
		var err error
		if policy.Proxy, err = egress.ParseProxy(o.Proxy); err != nil {
			bad("outbound.proxy", "is not valid; %v", err)
		}
	} else if o.ProxyResolves {
		bad("outbound.proxy_resolves", "has no effect without outbound.proxy; set that, or remove this setting")
	}
	hosts := func(key string, list []string) (h egress.Hosts) {
		for _, entry := range list {
			if err := h.Add(entry); err != nil {
				bad(key, "%v", err)
			}
		}
		return h
	}
	var private []string
	for _, entry := range o.AllowPrivate {
		if path.IsAbs(entry) {
			policy.AllowSockets = append(policy.AllowSockets, path.Clean(entry))
		} else {
			private = append(private, entry)
		}
	}
	policy.NoProxy, policy.AllowPrivate = hosts("outbound.no_proxy", o.NoProxy), hosts("outbound.allow_private", private)
	allowlist := func(key string, list []string) (l egress.Allowlist) {
		for _, entry := range list {
			if err := l.Add(entry); err != nil {
				bad(key, "%v", err)
			}
		}
		return l
	}
	policy.AllowInCopy = allowlist("outbound.allow_in_copy", o.AllowInCopy)
	if len(o.Only) > 0 {
		policy.Only = new(allowlist("outbound.only", o.Only))
	}
	return policy
}
