package egress

import (
	"fmt"
	"net"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Policy decides which addresses may be reached, and how. The zero value connects directly, and refuses only private addresses to customers.
type Policy struct {
	// Proxy carries all connections except those to NoProxy and to this machine. It never carries an app's connection to a private
	// address, unless that is in AllowPrivate. It may be nil.
	Proxy   *Proxy
	NoProxy Hosts
	// ProxyResolves sends host names to the proxy instead of checked addresses.
	ProxyResolves bool
	// DenyPrivate refuses direct connections to private addresses for all apps, and not only for those of customers.
	DenyPrivate  bool
	AllowPrivate Hosts
	// AllowSockets are the clean paths of the Unix sockets that customers may connect to.
	AllowSockets []string
	// Only, unless nil, refuses all other destinations, including those that belong to the node.
	Only *Allowlist
	// AllowInCopy does the same if Config.IsCopy reports true. A destination must then be in both lists.
	AllowInCopy Allowlist
}

// destination is what a client asked for.
type destination struct {
	host, port string
	trusted    bool
	ofCustomer bool
	socket     bool // host is the path of a Unix socket
	fromCopy   bool
	isProxy    bool
}

func (to destination) String() string {
	if to.socket {
		return to.host
	}
	return net.JoinHostPort(to.host, to.port)
}

// route decides how to connect to one address of a destination.
func (p *Policy) route(to destination, ip netip.Addr) (proxied bool, err error) {
	ip = ip.WithZone("")
	if err := p.checkListed(to, ip); err != nil {
		return false, err
	}
	local := ip.IsLoopback() || ip.IsUnspecified() || to.trusted && isMetadata(ip)
	proxied = p.mayProxy(to) && !local && !p.NoProxy.hasAddress(ip)
	if to.trusted || !proxied && !p.deniesPrivate(to) || !isPrivate(ip) || p.AllowPrivate.hasName(to.host) || p.AllowPrivate.hasAddress(ip) {
		return proxied, nil
	}
	what := ip.String() + " is a private address"
	if to.host != ip.String() {
		what = fmt.Sprintf("%s has the private address %s", to.host, ip)
	}
	if p.DenyPrivate {
		return false, fmt.Errorf("%s, which outbound.deny_private refuses; add it to outbound.allow_private to allow it", what)
	}
	if to.ofCustomer {
		return false, fmt.Errorf("%s%s", what, customerRemedy)
	}
	return false, fmt.Errorf("%s; add it to outbound.no_proxy to connect directly, or to outbound.allow_private to use the proxy", what)
}

// CheckForCustomer returns the refusal that a customer's app gets for a host, as far as that is known without a lookup.
func (p *Policy) CheckForCustomer(host string) error {
	ip, err := netip.ParseAddr(host)
	if canonical(host) == "localhost" {
		ip, err = netip.AddrFrom4([4]byte{127, 0, 0, 1}), nil
	}
	ip = ip.Unmap().WithZone("")
	if err != nil || !isPrivate(ip) || p.AllowPrivate.hasName(canonical(host)) || p.AllowPrivate.hasAddress(ip) {
		return nil
	}
	return fmt.Errorf("%s is a private address%s", host, customerRemedy)
}

const customerRemedy = ", which the apps of customers may not reach; add it to outbound.allow_private, or add the account to admin.own_accounts if it is yours"

func (p *Policy) deniesPrivate(to destination) bool { return p.DenyPrivate || to.ofCustomer }

// checkSocket refuses a customer's connection to a Unix socket, which is as private as a loopback address.
func (p *Policy) checkSocket(to destination) error {
	if to.socket && to.ofCustomer && !slices.Contains(p.AllowSockets, path.Clean(to.host)) {
		return fmt.Errorf("%s is a Unix socket%s", to.host, customerRemedy)
	}
	return nil
}

// mayProxy reports whether a destination uses the proxy, as far as its name tells.
func (p *Policy) mayProxy(to destination) bool {
	if p.Proxy == nil || to.trusted && net.JoinHostPort(to.host, to.port) == p.Proxy.addr {
		return false
	}
	return to.host != "" && !inDomain(to.host, "localhost") && !p.NoProxy.hasName(to.host)
}

func (p *Policy) proxyResolves(to destination) bool { return p.ProxyResolves && p.mayProxy(to) }

// needsAddress reports whether route must see a name's address.
func (p *Policy) needsAddress(to destination) bool {
	return p.mayProxy(to) || p.deniesPrivate(to) && !to.trusted && !p.AllowPrivate.hasName(to.host)
}

// explainLookup adds the remedy for a network in which only the proxy can resolve names.
func (p *Policy) explainLookup(to destination, err error) error {
	if p.mayProxy(to) {
		return fmt.Errorf("%w; if only the proxy can resolve this name, set outbound.proxy_resolves", err)
	}
	return err
}

// nonPublic are the special-purpose ranges that netip.Addr counts as global unicast.
var nonPublic = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"),
	netip.MustParsePrefix("100.64.0.0/10"), // carrier-grade NAT, and many overlay networks
	netip.MustParsePrefix("192.0.0.0/24"),
	netip.MustParsePrefix("198.18.0.0/15"),
	netip.MustParsePrefix("240.0.0.0/4"),
	netip.MustParsePrefix("::/96"),          // IPv4-compatible
	netip.MustParsePrefix("64:ff9b:1::/48"), // local NAT64
	netip.MustParsePrefix("2001::/32"),      // Teredo
	netip.MustParsePrefix("2002::/16"),      // 6to4
	netip.MustParsePrefix("fec0::/10"),      // site-local

	// Public addresses that lead to a provider's own services, and only from inside its cloud.
	netip.MustParsePrefix("168.63.129.16/32"), // Azure's host agent (WireServer)
	netip.MustParsePrefix("161.26.0.0/16"),    // IBM Cloud's private infrastructure endpoints
	netip.MustParsePrefix("166.8.0.0/14"),     // IBM Cloud's private service endpoints
}

var (
	nat64       = netip.MustParsePrefix("64:ff9b::/96")
	awsMetadata = netip.MustParsePrefix("fd00:ec2::/32")
)

// isPrivate reports whether an address without a zone is outside the public internet.
func isPrivate(ip netip.Addr) bool {
	if nat64.Contains(ip) {
		ip = netip.AddrFrom4([4]byte(ip.AsSlice()[12:]))
	}
	return !ip.IsGlobalUnicast() || ip.IsPrivate() || slices.ContainsFunc(nonPublic, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// isMetadata reports whether an address can be a cloud's credential service, which answers only the machine itself.
func isMetadata(ip netip.Addr) bool { return ip.IsLinkLocalUnicast() || awsMetadata.Contains(ip) }

// Hosts is a set of domains and address ranges.
type Hosts struct {
	domains []string
	ranges  []netip.Prefix
}

// Add adds an IP address, a range in CIDR notation, or a domain, which includes its subdomains.
func (h *Hosts) Add(text string) error {
	text = strings.TrimSpace(text)
	domain := strings.TrimPrefix(strings.TrimPrefix(text, "*."), ".")
	if prefix, err := netip.ParsePrefix(text); err == nil && !prefix.Addr().Is4In6() {
		h.ranges = append(h.ranges, prefix)
	} else if ip, err := netip.ParseAddr(text); err == nil {
		h.ranges = append(h.ranges, netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen()))
	} else if isHostName(domain) {
		h.domains = append(h.domains, canonical(domain))
	} else {
		return fmt.Errorf("%q is not a domain, an IP address or a range; write example.com, 10.0.0.7 or 10.0.0.0/8, without a port", text)
	}
	return nil
}

func (h *Hosts) hasName(host string) bool {
	return slices.ContainsFunc(h.domains, func(domain string) bool { return inDomain(host, domain) })
}

func (h *Hosts) hasAddress(ip netip.Addr) bool {
	return slices.ContainsFunc(h.ranges, func(p netip.Prefix) bool { return p.Contains(ip) })
}

func canonical(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }

func inDomain(host, domain string) bool {
	if _, err := netip.ParseAddr(host); err == nil { // the zone of an IPv6 address can end like a domain
		return false
	}
	host = canonical(host)
	return host == domain || strings.HasSuffix(host, "."+domain)
}

var (
	hostName     = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*\.?$`)
	numericLabel = regexp.MustCompile(`(^|\.)([0-9]+|0[xX][0-9A-Fa-f]*)\.?$`)
)

// isHostName rejects forms such as 2130706433 and 0x7f.1, which a proxy may read as an IP address.
func isHostName(host string) bool {
	return hostName.MatchString(host) && !numericLabel.MatchString(host)
}
