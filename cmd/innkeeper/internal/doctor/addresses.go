package doctor

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"innkeeper/actor/std/parallel"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/transport/web/probe"
)

// forgedAddress is reserved for documentation. It appears only in headers.
const forgedAddress = "203.0.113.77"

func addressOf(c probe.Client) netip.Addr {
	if withPort, err := netip.ParseAddrPort(c.Address); err == nil {
		return withPort.Addr().Unmap()
	}
	a, _ := netip.ParseAddr(c.Address)
	return a.Unmap()
}

// judgeClient also consults the header of a CDN or a hosting platform, whose own public address looks like that of a client.
func judgeClient(c probe.Client, local netip.AddrPort, server netip.Addr) result {
	r, seen := judgeConnection(c, local, server), addressOf(c)
	contradicted := c.VendorAddress != "" && c.VendorAddress != seen.String()
	if !contradicted {
		return r
	}
	if r.Status == passed {
		r = report(warning, "the node sees %s", seen)
	}
	r.Detail += ", but " + c.VendorHeader + " names " + c.VendorAddress
	return r.remedy("set node.client_address_header to " + c.VendorHeader + " if all requests pass through that provider, or add its ranges to node.trusted_proxies")
}

// judgeConnection compares what the node sees with the ends of this machine's connection.
func judgeConnection(c probe.Client, local netip.AddrPort, server netip.Addr) result {
	const shared = "; all clients share its limits"
	const trust = "add the proxy to node.trusted_proxies"
	seen := addressOf(c)
	// A client of a public address cannot have a private one, unless it is this machine's own.
	implausible := isInternal(seen) && !isInternal(server) && seen != local.Addr()
	switch {
	case c.Address == local.String() && !c.Forwarded:
		return report(passed, "the node sees %s, in a direct connection", seen)
	case c.Forwarded && implausible:
		return report(failed, "the node sees %s, which belongs to another proxy or a NAT"+shared, seen).remedy("make each proxy report its client, and " + trust)
	case c.Forwarded:
		return report(passed, "the node sees %s, as reported by a trusted proxy", seen)
	case c.Trusted && c.Header != "":
		return report(failed, "the node sees %s, a trusted proxy that names no client in %s", seen, c.Header).
			remedy("set that header in the proxy, or correct node.client_address_header")
	case c.Trusted:
		return report(failed, "the node sees %s, a trusted proxy that names no client", seen).remedy("set X-Forwarded-For in the proxy, and remove Forwarded")
	case c.Proxied:
		return report(failed, "the node sees %s, a proxy that it does not trust"+shared, seen).
			remedy(trust + ", or on a hosting platform set node.client_address_header")
	case isInternal(seen):
		return report(warning, "the node sees %s, which belongs to a proxy or a NAT"+shared, seen).remedy("send X-Forwarded-For or the PROXY protocol, and " + trust)
	}
	return report(passed, "the node sees %s; compare that with the public address of this machine", seen)
}

// forgery sends each header alone, because the node ignores headers that contradict each other.
func (d *deployment) forgery(ctx context.Context) result {
	headers := []string{"X-Forwarded-For", "Forwarded"}
	if configured := d.seen.Client.Header; configured != "" && !strings.EqualFold(configured, headers[0]) {
		headers = append(headers, configured)
	}
	if !slices.ContainsFunc(headers, func(name string) bool { return strings.EqualFold(name, "X-Real-IP") }) {
		headers = append(headers, "X-Real-IP") // some proxies copy it into X-Forwarded-For
	}
	echoes, errs := parallel.Map(headers, func(name string) (probe.Echo, error) {
		value := forgedAddress
		if name == "Forwarded" {
			value = "for=" + value
		}
		return d.echo(ctx, request{target: probeTarget(d.entry, probe.KindEcho), header: http.Header{name: {value}}})
	})
	for i, name := range headers {
		refusal, refused := errors.AsType[*apiclient.Refusal](errs[i])
		if refused && refusal.Status == http.StatusForbidden {
			continue // a CDN may refuse a request that already has its header
		}
		if errs[i] != nil {
			return failure(errs[i], "").about("a request with " + name).tolerated()
		}
		if r := judgeForgery(name, d.seen.Client, echoes[i].Client, d.local.Addr()); r.Status != passed {
			return r
		}
	}
	return report(passed, "a client cannot change its address with %s", strings.Join(headers, ", "))
}

// judgeForgery compares the node's view of a request without and with a forged header.
func judgeForgery(header string, honest, forging probe.Client, local netip.Addr) result {
	remedy := "make the proxy overwrite or remove " + header
	if header == "Forwarded" {
		remedy += ` (in nginx: proxy_set_header Forwarded "")`
	}
	forged, own := addressOf(forging).String() == forgedAddress, addressOf(honest)
	onTrustedMachine := honest.Trusted && isInternal(own) && (honest.Forwarded || own == local)
	switch {
	case forged && forging.Trusted:
		return report(failed, "node.trusted_proxies includes public addresses, so a client can choose its address with %s", header).remedy("list only your proxies there")
	case forged && onTrustedMachine:
		return report(skipped, "the node trusts %s as a proxy; to check this, run the command on another machine, or with --source-ip", own)
	case forged:
		return report(failed, "a client can choose its address with %s", header).remedy(remedy + ", and list only your proxies in node.trusted_proxies")
	case honest.Forwarded && !forging.Forwarded:
		return report(failed, "a client that sends %s gets the proxy's address, which is exempt from limits", header).remedy(remedy)
	}
	return report(passed, "")
}
