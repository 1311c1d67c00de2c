package appdata

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"innkeeper/actor/std/parallel"
	"innkeeper/actor/std/plural"
	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/transport/control"
)

const (
	// askTimeout bounds the wait for one node.
	askTimeout = 2 * time.Second
	// reportTimeout is shorter, so that the leader learns what the node is waiting for.
	reportTimeout = askTimeout * 3 / 4
)

// surveyor asks the members about an app, and answers their questions.
type surveyor struct {
	env *component.Env
	cfg Config
}

// report is a node's answer to protocol.KindAppActivity, whose request is the app's ID.
type report struct {
	InFile bool   `json:"in_file,omitempty"` // the node serves the app from its configuration
	Busy   string `json:"busy,omitempty"`
	NowMs  int64  `json:"now_ms"`
}

func (s *surveyor) answer(ctx context.Context, request []byte) ([]byte, error) {
	return json.Marshal(s.report(ctx, string(request)))
}

// report describes an app on this node. If the app is being removed, it also releases what only this node holds.
func (s *surveyor) report(ctx context.Context, app string) report {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	r := report{InFile: slices.ContainsFunc(s.env.Live.Apps(), func(a config.App) bool { return a.ID == app })}
	defined := s.cfg.Catalog.Apps.HasApp(app)
	if r.InFile || defined || s.cfg.Catalog.Keys.HasApp(app) || s.cfg.Catalog.Incarnations.Of(app).State != tenancy.Removing {
		r.Busy = "has not applied the deletion"
		return r
	}
	s.cfg.Forget(app)
	if n := s.cfg.Gateway.ConnectionsOfApp(app); n > 0 {
		r.Busy = fmt.Sprintf("has %s", plural.Count(n, "connection"))
	} else if s.cfg.Gateway.IsWriting(ctx, app) { // it could otherwise reach the next incarnation
		r.Busy = "has publishes that are waiting for their channels"
	} else if n, settled := s.cfg.Host.ChannelsInUse(app); n > 0 {
		s.cfg.Gateway.Channels().Absent(app)
		r.Busy = fmt.Sprintf("has %s open or with presence members", plural.Count(n, "channel"))
	} else if !settled {
		r.Busy = "is taking over partitions"
	} else if s.cfg.Gateway.Channels().Flush(ctx) != nil { // the next survey finds the channels that late frames have opened
		r.Busy = "cannot reach the owners of all partitions"
	}
	r.NowMs = s.cfg.View.Clock.Now().UnixMilli()
	return r
}

func (s *surveyor) ask(ctx context.Context, node, app string) (r report, err error) {
	if node == s.env.NodeID {
		return s.report(ctx, app), nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer, err := s.cfg.View.Cluster.Request(ctx, node, protocol.KindAppActivity, []byte(app))
	if err == nil {
		err = json.Unmarshal(answer, &r)
	}
	return r, err
}

// survey implements tenancy.Config.Survey. It does not wait for dead members: they cannot write to channels, and they apply the partition log
// before they serve again.
func (s *surveyor) survey(ctx context.Context, app string) (tenancy.Activity, error) {
	nodes := append(s.cfg.View.Others(), s.env.NodeID)
	reports, errs := parallel.Map(nodes, func(node string) (report, error) { return s.ask(ctx, node, app) })
	var activity tenancy.Activity
	for i, r := range reports {
		if errs[i] != nil {
			return activity, fmt.Errorf("node %s does not respond: %w", nodes[i], errs[i])
		}
		if r.Busy != "" {
			return tenancy.Activity{Busy: "node " + nodes[i] + " " + r.Busy}, nil
		}
		activity.LatestMs = max(activity.LatestMs, r.NowMs)
	}
	if s.cfg.View.Store.Channels().HasAny(app) {
		activity.Busy = "some channels have not been vacated yet"
	}
	return activity, nil
}

// served implements tenancy.Config.Served. Until apps are applied to the whole cluster, each node serves those of its own file, so every
// core node with another file must confirm that it does not have the app.
func (s *surveyor) served(ctx context.Context, app string) error {
	files, err := s.cfg.Catalog.Files()
	if err != nil {
		return err
	}
	if claim, ok := files.Apps[app]; ok && !s.cfg.Catalog.Incarnations.Of(app).Withholds(claim) {
		return control.Conflict("app %q is in the configuration; remove it from the file first, and run: innkeeper config apply FILE", app)
	}
	if files.Applied {
		return nil
	}
	for _, node := range s.cfg.Catalog.NodesWithOtherApps() {
		switch r, err := s.ask(ctx, node, app); {
		case err != nil:
			return control.Conflict("node %s has another configuration file, which may define app %q, and does not respond; start the node, or run: innkeeper config apply FILE", node, app)
		case r.InFile:
			return control.Conflict("app %q is in the configuration file of node %s; remove it there, or run: innkeeper config apply FILE", app, node)
		}
	}
	return nil
}
