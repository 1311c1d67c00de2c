package gatewaytest

import (
	"testing"
	"time"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

func TestIdleInterval(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		for text, want := range map[string]int64{
			"": 15000, "x": 15000, "0": 15000, "-5": 15000, "1": 5000, "5000": 5000, "20000": 20000, "1800001": 1800000,
			"9223372036854775807": 1800000, "99999999999999999999": 15000,
		} {
			c := w.open(format + "&heartbeatInterval=" + text)
			if got := c.expect(wire.ActionConnected).Details.MaxIdleInterval; got != want {
				t.Errorf("%q: %d ms, want %d", text, got, want)
			}
			c.close()
		}
	})
}

// AUTH comes 30 s before the token expires, but only if the token had more than 30 s left when it was presented.
func TestRenewalRequest(t *testing.T) {
	tokenBubble(t, func(t *testing.T, w *world, format string, issue issuer) {
		for ttl, askedAfter := range map[time.Duration]time.Duration{
			6 * time.Second: 0, 30 * time.Second: 0, 31 * time.Second: time.Second, 50 * time.Second: 20 * time.Second, time.Hour: time.Hour - 30*time.Second,
		} {
			began := time.Now()
			c := w.connect(withToken(format, issue("demo.root", "", ttl, "")))
			if askedAfter > 0 {
				if c.awaits(wire.ActionAuth); time.Since(began) != askedAfter {
					t.Errorf("token of %v: AUTH after %v, want %v", ttl, time.Since(began), askedAfter)
				}
			}
			if pm := c.awaits(wire.ActionDisconnected); pm.Error.Code != errcode.TokenExpired || time.Since(began) != ttl {
				t.Errorf("token of %v: %v after %v", ttl, pm.Error, time.Since(began))
			}
			c.ends()
		}
	})
}
