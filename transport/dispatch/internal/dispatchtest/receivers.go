package dispatchtest

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// These values of response.status stand for requests that get no response.
const (
	refused = -1 // the connection fails
	hangs   = -2 // the request is lost, and occupies no worker
)

// call is a request as a receiver sees it.
type call struct {
	at       time.Duration // since the simulation began
	events   int
	firstBad int // the index of the first event of a bad channel, or -1
	random   *rand.Rand
}

// response is what a receiver does with a call. The zero value accepts it in 5 ms.
type response struct {
	status     int
	retryAfter bool          // Retry-After: 1
	takes      time.Duration // before the first event
	perEvent   time.Duration // for each event that the handler runs for
	processed  int           // leading events that the handler has run for, and that will be sent again
}

// backend returns a receiver with a fresh state.
type backend func() func(call) response

func stateless(respond func(call) response) backend {
	return func() func(call) response { return respond }
}

// tokenBucket returns a function that takes up to want tokens.
func tokenBucket(perSecond, depth float64) func(at time.Duration, want int) int {
	tokens, last := depth, time.Duration(0)
	return func(at time.Duration, want int) int {
		tokens, last = min(depth, tokens+(at-last).Seconds()*perSecond), at
		got := min(want, int(tokens))
		tokens -= float64(got)
		return got
	}
}

func rateLimited(perSecond, depth float64, refusal response) backend {
	return func() func(call) response {
		take := tokenBucket(perSecond, depth)
		return func(c call) response {
			if take(c.at, 1) == 0 {
				return refusal
			}
			return response{}
		}
	}
}

func slowPerEvent(takes time.Duration) backend {
	return stateless(func(call) response { return response{perEvent: takes} })
}

// stalls delays the response to one request in a hundred.
func stalls(stall response) backend {
	return stateless(func(c call) response {
		if c.random.IntN(100) == 0 {
			return stall
		}
		return response{}
	})
}

// slowsDown responds immediately until troubleAt. Afterwards it needs some time for each event.
func slowsDown(takes time.Duration) backend {
	return stateless(func(c call) response {
		if c.at < troubleAt {
			return response{}
		}
		return response{perEvent: takes}
	})
}

// limitsBodies refuses bodies over 8 KB, with events of 600 bytes.
func limitsBodies(status int) backend {
	return stateless(func(c call) response {
		if c.events*600 > 8<<10 {
			return response{status: status}
		}
		return response{}
	})
}

// failsOnBad handles events in order, and fails at the first one of a bad channel.
func failsOnBad(status int) backend {
	return stateless(func(c call) response {
		if c.firstBad < 0 {
			return response{}
		}
		return response{status: status, processed: c.firstBad}
	})
}

func down(lasts time.Duration, status int) backend {
	return stateless(func(c call) response {
		if c.at >= troubleAt && c.at < troubleAt+lasts {
			return response{status: status}
		}
		return response{}
	})
}

// behind passes the requests that a proxy accepts to a handler.
func behind(proxy, handler backend) backend {
	return func() func(call) response {
		first, second := proxy(), handler()
		return func(c call) response {
			if r := first(c); r.status != 0 {
				return r
			}
			return second(c)
		}
	}
}

// load is the traffic of a row, besides the steady events of working channels.
type load struct {
	rate    float64       // events per second of the busy apps; 100 when zero
	surge   int           // events of working channels at troubleAt
	burst   int           // bad channels with one event each at troubleAt, which hide one working channel
	trickle float64       // new bad channels per second
	hot     int           // bad channels with one event per second each
	outage  time.Duration // how long the backend is down
	visits  int           // channels with one event at troubleAt, and another 5 s after the outage
	app     *app          // the only app of the row; all when nil
	gateway time.Duration // a proxy responds with 504 after this time, and the backend continues; never when zero
}

// receiver is one row of the table.
type receiver struct {
	name    string
	backend backend
	load
	delay    float64 // target: the longest delay of an event of a working channel, in seconds, counted from the end of an outage
	requests float64 // target: attempts per second, during the outage if there is one; 0 if there is no target
	repeats  int     // target: how often the handler runs for one event of a working channel in failed or abandoned requests
}

func statusName(status int) string {
	switch status {
	case refused:
		return "refused"
	case hangs:
		return "hang"
	}
	return fmt.Sprint(status)
}

// receivers returns the table. Each row checks a promise of G4 in docs/internals/guarantees.md. Other receivers belong in the population.
func receivers() (rows []receiver) {
	add := func(b backend, l load, delay, requests float64, format string, args ...any) {
		rows = append(rows, receiver{name: fmt.Sprintf(format, args...), backend: b, load: l, delay: delay, requests: requests, repeats: 20})
	}
	for _, status := range []int{429, 503} {
		add(rateLimited(10, 10, response{status: status}), load{}, 3, 80, "limit 10 %d", status)
	}
	add(rateLimited(10, 1, response{status: 503}), load{}, 3, 80, "limit 10 no burst")
	add(rateLimited(10, 10, response{status: 429, retryAfter: true}), load{}, 2, 24, "limit 10 Retry-After")

	for _, c := range []struct {
		status int
		delay  float64
	}{{404, 2}, {500, 2}, {503, 8}, {hangs, 85}} {
		b, name := failsOnBad(c.status), statusName(c.status)
		add(b, load{burst: 1}, c.delay, 220, "1 bad %s", name)
		add(b, load{burst: 30}, c.delay, 220, "30 bad %s", name)
		add(b, load{trickle: 0.5}, 1, 220, "new bad every 2s %s", name)
	}
	add(failsOnBad(500), load{hot: 30}, 13, 220, "30 active bad 500")
	add(failsOnBad(503), load{hot: 30}, 13, 220, "30 active bad 503")

	const shortOutage = 45 * time.Second
	for _, c := range []struct {
		status      int
		short, long float64
	}{{refused, 5, 0.6}, {502, 5, 0.6}, {401, 45, 9}, {404, 45, 9}, {500, 45, 9}} {
		add(down(shortOutage, c.status), load{outage: shortOutage}, 35, c.short, "outage 45s %s", statusName(c.status))
		add(down(time.Hour, c.status), load{outage: time.Hour}, 35, c.long, "outage 1h %s", statusName(c.status))
	}
	add(down(shortOutage, hangs), load{outage: shortOutage}, 95, 5, "outage 45s hang")
	return append(rows, slowReceivers()...)
}

// slowReceivers returns the rows about the order of slow requests, and about a backlog that the backend cannot take in full batches.
func slowReceivers() (rows []receiver) {
	add := func(b backend, l load, delay float64, repeats int, format string, args ...any) {
		rows = append(rows, receiver{name: fmt.Sprintf(format, args...), backend: b, load: l, delay: delay, repeats: repeats})
	}
	const restart, work = 20 * time.Second, 300 * time.Millisecond
	quiet, tenRooms, newRooms := &apps[0], &apps[1], &apps[3]

	add(stalls(response{takes: 10 * time.Second}), load{}, 25, 0, "slow 1%% stall")
	add(slowsDown(time.Second), load{app: newRooms, rate: 1, surge: 100, gateway: 10 * time.Second}, 150, 1, "slow behind a gateway")
	for _, status := range []int{refused, 502, 500} {
		add(behind(down(restart, status), slowPerEvent(work)), load{app: quiet, visits: 100, outage: restart}, 35, 0, "slow threads after %s", statusName(status))
	}
	for _, status := range []int{403, 413, 500, 502} {
		b := behind(down(restart, 502), limitsBodies(status))
		add(b, load{app: tenRooms, rate: 20, outage: restart}, 35, 0, "8 KB limit %d", status)
		add(b, load{outage: restart}, 35, 0, "8 KB limit %d busy", status)
	}
	add(behind(down(restart, 502), behind(limitsBodies(403), failsOnBad(403))), load{app: tenRooms, rate: 20, hot: 1, outage: restart}, 35, 20, "8 KB limit and 1 bad")
	return rows
}
