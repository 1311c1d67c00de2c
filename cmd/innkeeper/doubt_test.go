package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A gateway gives up the first request, and its handler applies that occupied event after the vacated one, and after the leader has been killed.
func TestLeaderChangeDuringADoubtEndsInTheTrueState(t *testing.T) {
	t.Parallel()
	const givesUpAfter = 2500 * time.Millisecond // an earlier failure causes no doubt
	var requests atomic.Int64
	var occupied, vacatedOnce atomic.Bool
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a broken request has no events
		if requests.Add(1) == 1 {
			time.Sleep(givesUpAfter)
			w.WriteHeader(http.StatusGatewayTimeout)
			return
		}
		vacated := strings.LastIndex(string(body), `"vacated"`) > strings.LastIndex(string(body), `"occupied"`)
		occupied.Store(!vacated)
		if vacated {
			vacatedOnce.Store(true)
		}
	}))
	defer backend.Close()
	sites := sitesWithRule(t, 3, "channel.state", backend.URL)
	nodes := serveAll(t, sites)
	visitor := sites[0].attach(t, "room")
	until(t, "the first request", func() bool { return requests.Load() > 0 })
	visitor.Write([]byte{0x81, 0x80 | 12, 0, 0, 0, 0})
	io.WriteString(visitor, `{"action":7}`) // CLOSE
	until(t, "the vacated event", vacatedOnce.Load)

	leader := -1
	until(t, "a leader", func() bool { leader = slices.IndexFunc(sites, site.leads); return leader >= 0 })
	nodes[leader].kill()
	occupied.Store(true)
	until(t, "the true state", func() bool { return !occupied.Load() })
}

func (s site) leads() bool {
	res, err := http.Get("http://" + s.admin + "/metrics")
	if err != nil {
		return false
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	return err == nil && strings.Contains(string(text), "\ninnkeeper_leader 1\n")
}
