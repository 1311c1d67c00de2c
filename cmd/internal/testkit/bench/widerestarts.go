package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/customer"
)

// appKind says how the apps of a group are defined.
type appKind struct {
	inFile   bool // otherwise they are created through the API
	equipped bool // with two rules, two dialects and a worker group
}

// restartCost is the CPU time of a graceful stop, and of the following start.
type restartCost struct{ stop, start time.Duration }

// restarts are the measurements that the rows of one site share.
type restarts struct {
	empty restartCost // without the input
	costs []restartCost
	check httpRequest // succeeds only if the node serves the input's last app
}

func restartRows(name string, kind appKind) wideGroup {
	return wideGroup{name, 100, kind.fill, []wideRow{
		{"start, per app of N", "", restarting(func(c restartCost) time.Duration { return c.start })},
		{"graceful stop, per app of N", "", restarting(func(c restartCost) time.Duration { return c.stop })},
	}}
}

// restarting measures one phase of a restart. Restarts are slow, so a row first uses those that earlier rows have measured.
func restarting(phase func(restartCost) time.Duration) preparation {
	return func(s *site) (operation, error) {
		var used time.Duration
		s.ownClock = func() (time.Duration, error) { return used, nil }
		s.onClose(func() { s.ownClock = nil })
		r, next := &s.restarts, 0
		return func() (int, error) {
			if next == len(r.costs) {
				cost, err := s.restart(r.check)
				if err != nil {
					return 0, err
				}
				r.costs = append(r.costs, cost)
			}
			used += costOfInput(phase(r.costs[next]), phase(r.empty))
			next++
			return s.n, nil
		}, nil
	}
}

// costOfInput subtracts the cost of an empty node, which would hide growth by inflating the figure of the small input.
// A remainder below a tenth of that cost is noise, and is rounded up.
func costOfInput(total, empty time.Duration) time.Duration { return max(total-empty, empty/10) }

// restart stops the node gracefully, and starts it again. The start lasts until the check has succeeded and the node is idle.
func (s *site) restart(check httpRequest) (cost restartCost, err error) {
	before, err := s.server.cpu()
	if err != nil {
		return cost, err
	}
	ctx, cancel := context.WithTimeout(s.ctx, 5*time.Minute)
	defer cancel()
	total, err := s.node.Process().StopGracefully(ctx)
	if err != nil {
		return cost, err
	}
	cost.stop = total - before
	if err := s.node.Start(s.bin); err != nil {
		return cost, err
	}
	s.server.servers[0] = s.node.Process()
	s.api.lastUsed, s.admin.lastUsed = time.Time{}, time.Time{} // their connections have ended
	if err := s.node.AwaitReady(ctx); err != nil {
		return cost, err
	}
	if err := s.eventually(call(check, succeeds)); err != nil {
		return cost, err
	}
	if err := s.settle(); err != nil {
		return cost, err
	}
	cost.start, err = s.server.cpu()
	return cost, err
}

// fill measures the empty node, and then creates N apps.
func (k appKind) fill(s *site) error {
	var stops, starts []time.Duration
	for range 3 {
		cost, err := s.restart(restGet("/channels/plain"))
		if err != nil {
			return err
		}
		stops, starts = append(stops, cost.stop), append(starts, cost.start)
	}
	s.restarts.empty = restartCost{stop: slices.Min(stops), start: slices.Min(starts)}

	apps := listOf(s.n, func(i int) customer.Customer { return customer.Named(fmt.Sprint("app", i)) })
	create := k.createApps
	if k.inFile {
		create = k.configureApps
	}
	if err := create(s, apps); err != nil {
		return err
	}
	last := ablyHeader(apps[s.n-1].Key)
	if !k.equipped {
		s.restarts.check = withHeader(last, http.MethodGet, "/channels/plain", nil)
		return nil
	}
	s.restarts.check = withHeader(last, http.MethodGet, "/worker-groups/jobs", nil)
	return s.sendAll(s.addr, s.n, func(i int) httpRequest {
		return withHeader(ablyHeader(apps[i].Key), http.MethodPut, "/worker-groups/jobs", object{"prefix": "job:"})
	})
}

// The settings of an equipped app, which are the same in the file and in the API.
const (
	signedTarget   = `{"url":"{webhook}","secrets":["whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"]}`
	stateRule      = `{"id":"state","source":"channel.state","target":` + signedTarget + `}`
	messageRule    = `{"id":"messages","source":"channel.message","channels":"^orders:","target":` + signedTarget + `}`
	pusherSettings = `{"app_id":"{app}","key":"{app}","secret":"{secret}"}`
	centrifugoKeys = `{"path_prefix":"/{app}","client":{"token":{"hmac_secret_key":"{secret}"}},"http_api":{"key":"{secret}"}}`
)

// configureApps adds the apps to the node's file, restarts it, and sets their keys.
func (k appKind) configureApps(s *site, apps []customer.Customer) error {
	entry := `- {"id":"{app}","keys":[{"key":"{app}.root:{secret}"}]`
	if k.equipped {
		entry += `,"rules":[` + stateRule + `,` + messageRule + `],"pusher":` + pusherSettings + `,"centrifugo":` + centrifugoKeys
	}
	var entries strings.Builder
	for i, c := range apps {
		apps[i].Key = c.Expand("{app}.root:{secret}", "")
		entries.WriteString(c.Expand(entry, s.target) + "}\n")
	}
	err := s.node.Edit(func(text string) string { return strings.Replace(text, "apps:\n", "apps:\n"+entries.String(), 1) })
	if err == nil {
		_, err = s.restart(withHeader(ablyHeader(apps[0].Key), http.MethodGet, "/channels/plain", nil))
	}
	return err
}

// createApps creates the apps through the control API, each in its own account, and sets their keys.
func (k appKind) createApps(s *site, apps []customer.Customer) error {
	steps := [][3]string{
		{http.MethodPost, "/v1/accounts", `{"id":"{account}","name":"A customer"}`},
		{http.MethodPost, "/v1/accounts/{account}/apps", `{"id":"{app}"}`},
	}
	if k.equipped {
		steps = append(steps, [][3]string{
			{http.MethodPost, "/v1/apps/{app}/rules", stateRule},
			{http.MethodPost, "/v1/apps/{app}/rules", messageRule},
			{http.MethodPut, "/v1/apps/{app}/dialects/pusher", pusherSettings},
			{http.MethodPut, "/v1/apps/{app}/dialects/centrifugo", centrifugoKeys},
		}...)
	}
	slots := make(chan struct{}, 4) // with more, changes wait until they time out on a busy machine
	return load.InParallel(s.ctx, len(apps), func(ctx context.Context, i int) error {
		slots <- struct{}{}
		defer func() { <-slots }()
		c := &apps[i]
		for _, step := range steps {
			if _, err := callNode(ctx, step[0], s.adminAddr+c.Expand(step[1], ""), c.Expand(step[2], s.target)); err != nil {
				return err
			}
		}
		created, err := callNode(ctx, http.MethodPost, s.adminAddr+c.Expand("/v1/apps/{app}/keys", ""), customer.KeyBody)
		if err != nil {
			return err
		}
		var response struct{ Key string }
		err = json.Unmarshal([]byte(created), &response)
		c.Key = response.Key
		return err
	})
}
