// Package component holds what all components of a node share: the environment of one boot, and the group that runs and stops them.
package component

import (
	"context"
	"log/slog"
	"net"
	"time"

	"innkeeper/actor/turn"
	"innkeeper/channel/frame"
	"innkeeper/cluster/stall"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/findings"
	"innkeeper/cmd/node/internal/liveconfig"
	"innkeeper/transport/limits/resources"
	"innkeeper/transport/telemetry/tracing"
)

// Env is the identity of one boot and the facilities of its process. It is complete before the first component is built, and never
// changes. It holds no components.
type Env struct {
	NodeID, BootID string
	Name           string // of the node, for people
	Release        string // the version that the node announces

	Config   *config.Config    // as of the start of the process
	Live     *liveconfig.Store // the configuration in effect
	Findings *findings.Set
	AppFiles func() []string // see node.Options; may be nil

	ReadApps func() ([]config.App, error) // see node.Options; may be nil

	Dial      func(ctx context.Context, addr string) (net.Conn, error) // to anything outside the cluster; see package egress
	Logger    *slog.Logger
	Tracer    *tracing.Tracer  // nil if tracing is off
	Resources *resources.Guard // nil admits everything
	CPU       *stall.Watch     // nil detects no stalls
	Turns     *turn.Turns

	// Fail ends the boot and the node. It does not block, and only the first error counts.
	Fail func(error)
}

// Self identifies this boot in channel frames.
func (e *Env) Self() frame.GatewayID { return frame.GatewayID{Node: e.NodeID, Boot: e.BootID} }

// Stalled returns how long the process got no CPU within the last d, and why.
func (e *Env) Stalled(d time.Duration) (lost time.Duration, why string) {
	s := e.CPU.Within(d)
	return s.Lost, s.Cause.String()
}
