package conformance

import (
	"testing"
	"time"
)

func TestPusherWebhookReceivers(t *testing.T) {
	runPusher(t, nil,
		pusherCheck{"a slow receiver gets each event once", pusherSlowReceiver},
		pusherCheck{"client events and cache misses are retried for five minutes", pusherLongOutage},
	)
}

func pusherSlowReceiver(e pusherEnv) {
	e.hooks.setDelay(10 * time.Second)
	defer e.hooks.setDelay(0)
	e.join(0).subscribe("slow").CloseNow()
	e.hookedInOrder("slow", "channel", "channel_occupied", "channel_vacated")
	for _, event := range e.hooks.of("slow", "") {
		e.is("requests with "+event.Name, e.hooks.callsOf(event), 1)
	}
}

func pusherLongOutage(e pusherEnv) {
	const name = "private-cache-outage"
	e.hooks.setDown(true)
	p := e.join(0).subscribe(name)
	p.expect("pusher:cache_miss", name)
	p.send("client-x", name, "x")
	p.idle()
	p.CloseNow()
	e.sleep(5 * 60)
	e.hooks.setDown(false)
	e.hooked(name, "client_event", 1)
	e.hooked(name, "cache_miss", 1)
}
