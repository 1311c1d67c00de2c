package backend

import (
	"context"
	"fmt"
	"net/netip"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"
)

const lookupTimeout = 5 * time.Second

// hasAblySDK reports whether the program contains ably-go.
var hasAblySDK = sync.OnceValue(func() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Deps, func(m *debug.Module) bool { return strings.HasPrefix(m.Path, "github.com/ably/ably-go") })
})

// lookupFunc has the signature of net.Resolver.LookupNetIP.
type lookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// hostForSDK returns a form of the host that is safe for ably.WithEndpoint. That option turns a name without a dot into
// NAME.realtime.ably.net, which would receive the job's token.
func hostForSDK(ctx context.Context, host string, tls bool, lookup lookupFunc) string {
	if host == "localhost" || strings.Contains(host, ".") || strings.Contains(host, "::") {
		return host
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return dotted(ip)
	}
	if !tls { // a certificate needs the name
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		if found, _ := lookup(ctx, "ip", host); len(found) > 0 {
			return dotted(found[max(0, slices.IndexFunc(found, func(ip netip.Addr) bool { return ip.Unmap().Is4() }))])
		}
	}
	return host + "."
}

// dotted formats an address with dots, which IPv6 allows in the last 32 bits.
func dotted(ip netip.Addr) string {
	b := ip.As16()
	last := netip.AddrFrom4([4]byte(b[12:]))
	if ip.Unmap().Is4() {
		return last.String()
	}
	return fmt.Sprintf("%x:%x:%x:%x:%x:%x:%v", b[0:2], b[2:4], b[4:6], b[6:8], b[8:10], b[10:12], last)
}
