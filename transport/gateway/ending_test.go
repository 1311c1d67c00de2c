package gateway

import (
	"testing"
	"time"
)

func TestEndingsAreClassified(t *testing.T) {
	const reconnect, loss, silence = 40 * time.Second, 75 * time.Second, 28 * time.Second
	for name, c := range map[string]struct {
		ending
		without, with time.Duration // a loss grace
	}{
		"CLOSE":                     {ending{reason: CloseRequested, keptWaiting: true}, 0, 0},
		"close frame":               {ending{reason: CloseGone, closeFrame: true}, 0, 0},
		"cached page":               {ending{reason: CloseNoPong, socketAlive: true}, 0, 0},
		"revocation":                {ending{reason: CloseRevoked}, 0, 0},
		"block":                     {ending{reason: CloseOperator}, 0, 0},
		"echoed close frame":        {ending{reason: CloseDrained, closeFrame: true}, reconnect, reconnect},
		"close after a slow attach": {ending{reason: CloseGone, closeFrame: true, keptWaiting: true}, reconnect, loss},
		"close after a timeout":     {ending{reason: CloseGone, closeFrame: true, pongOverdue: true}, 0, loss},
		"stale recovery key":        {ending{reason: CloseStaleRecovery}, reconnect, reconnect},
		"closed tab":                {ending{reason: CloseGone, closeFrame: true, goingAway: true}, 0, 0},
		"close frame of a proxy":    {ending{reason: CloseGone, closeFrame: true, goingAway: true, proxyFailed: true}, reconnect, loss},
		"closed stream":             {ending{reason: CloseGone, hungUp: true}, 0, 0},
		"stream after a timeout":    {ending{reason: CloseGone, hungUp: true, pongOverdue: true}, 0, loss},
		"stream of a failed proxy":  {ending{reason: CloseGone, hungUp: true, proxyFailed: true}, reconnect, loss},
		"DISCONNECT":                {ending{reason: CloseLeft}, 0, loss},
		"broken socket":             {ending{reason: CloseGone, silence: time.Hour}, 0, loss},
		"missed ping":               {ending{reason: CloseNoPong, silence: silence}, 0, loss - silence},
		"silence":                   {ending{reason: CloseSilent, silence: silence}, 0, loss - silence},
		"end of a long stream":      {ending{reason: CloseLifetime, silence: time.Hour}, streamRenewalGrace, streamRenewalGrace},
	} {
		for grace, want := range map[time.Duration]time.Duration{0: c.without, loss: c.with} {
			cfg := &Config{LossGrace: func(string, string) time.Duration { return grace }}
			if got := c.wait(reconnect).on(cfg, channelKey{}); got != want {
				t.Errorf("%s, with a loss grace of %v: channels wait for %v, want %v", name, grace, got, want)
			}
		}
	}
}
