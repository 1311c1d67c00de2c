package doctor

import (
	"context"
	"crypto/rand"
	"time"

	"innkeeper/actor/std/parallel"
	"innkeeper/transport/web/probe"
)

// longestSilence is the longest default interval between a node's keepalives.
const longestSilence = 25 * time.Second

// idleTimeout keeps a WebSocket and an event stream silent for as long as those of real clients can be.
func (d *deployment) idleTimeout(ctx context.Context) result {
	direct := d.seen.Client.Address == d.local.String() && !d.seen.Client.Proxied
	switch {
	case direct:
		return report(passed, "no proxy is in between")
	case d.quick:
		return report(skipped, "takes %v, so --quick leaves it out", longestSilence)
	}
	measurements := []func() result{func() result { return holdSilent(ctx, "WebSocket", d.socketPath(), d.openWebSocket) }}
	if d.streamPath() != "" {
		measurements = append(measurements, func() result { return holdSilent(ctx, "stream", d.streamPath(), d.openStream) })
	}
	results, _ := parallel.Map(measurements, func(measure func() result) (result, error) { return measure(), nil })
	last := results[len(results)-1]
	if last.Status == failed {
		return last
	}
	return results[0]
}

func holdSilent(ctx context.Context, what, path string, open func(context.Context, string) (events, error)) result {
	conn, err := open(ctx, watchTarget(path))
	if err == nil {
		defer conn.close()
		_, err = conn.next()
	}
	if err != nil {
		return report(skipped, "a %s did not open", what) // the checks of closed connections report why
	}
	began := time.Now()
	enough := time.AfterFunc(longestSilence, conn.close)
	conn.read() // the node sends nothing, so this returns when the connection ends
	endedEarly := enough.Stop() && ctx.Err() == nil
	silence := time.Since(began).Round(time.Second)
	if endedEarly {
		return report(failed, "a silent %s is closed after %v, so clients keep reconnecting", what, silence).
			remedy("allow 90 seconds of silence: proxy_read_timeout in nginx, and timeout tunnel, client and server in HAProxy; " +
				"if a node or the proxy has just restarted, run this command again")
	}
	return report(passed, "a silent connection stays open for %v", silence)
}

// watchTarget returns the target of a new run of probe.KindWatch.
func watchTarget(path string) string {
	return probeTarget(path, probe.KindWatch) + "&" + probe.RunParameter + "=" + rand.Text()
}
