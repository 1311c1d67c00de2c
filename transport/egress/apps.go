package egress

import (
	"context"
	"net"
	"slices"
)

type appsKey struct{}

// ForApps returns a dial function for connections that some apps have asked for. They count as the operator's if Config.IsOwn accepts
// any of the apps. It returns nil if dial is nil.
func ForApps(dial DialFunc, apps ...string) DialFunc {
	if dial == nil {
		return nil
	}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		return dial(context.WithValue(ctx, appsKey{}, apps), addr)
	}
}

// forCustomer reports whether a connection is a customer's. One that names no app is, so that a forgotten ForApps grants nothing.
func (d *Dialer) forCustomer(ctx context.Context) bool {
	apps, _ := ctx.Value(appsKey{}).([]string)
	return d.cfg.IsOwn != nil && ctx.Value(trustedKey{}) == nil && !slices.ContainsFunc(apps, d.cfg.IsOwn)
}
