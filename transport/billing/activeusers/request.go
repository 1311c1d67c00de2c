package activeusers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"innkeeper/cluster/clock"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/meter"
)

// Cluster is what this package needs to know about the members.
type Cluster interface {
	Leader() string // its node, or ""
	IsLeader() bool
	Leads() bool // this node leads, and holds a lease
	Term() uint64
	Others() []string // the other members that are not dead, including gateway nodes
	// Ask sends a request to another node's Service.Answer.
	Ask(ctx context.Context, node string, request []byte) ([]byte, error)
}

// Owner is whose users those of an app ID are.
type Owner struct {
	Incarnation int // of the app
	Account     meter.Account
}

// Apps describes the apps and their clients on this node.
type Apps interface {
	// Owner sets only the incarnation if the app does not exist. That is the next one once the app's data is removed.
	Owner(app string) (o Owner, exists bool)
	// Cycle returns an account's billing cycle at a time.
	Cycle(account meter.Account, atMs int64) meter.Period
	HasConnections(app string) bool
	// Users calls yield for each user of each open connection.
	Users(app string, yield func(user string))
}

// Config configures a Service.
type Config struct {
	Log      tables.Log
	Features protocol.Gate
	Cluster  Cluster
	Apps     Apps
	Backlog  *Backlog
	// BlockContent is meter.Archive.BlockContent.
	BlockContent func(meter.Stored) ([]byte, error)
	Retention    time.Duration // of a count, from the end of its period
	Clock        *clock.Clock  // nil: the local clock
	Logger       *slog.Logger
}

// counting reports whether the cluster counts users.
func (c *Config) counting() bool { return c.Features.Active(protocol.ActiveUsers) }

// Service is the part of one boot. Run both of its components.
type Service struct {
	Collector *Collector
	Counter   *Counter
}

// New returns a Service that does nothing until a user connects.
func New(c Config) *Service {
	s := &Service{Collector: newCollector(&c), Counter: newCounter(&c)}
	s.Collector.local, s.Counter.local = s.Counter, s.Collector
	return s
}

// request has one of its fields. Nodes exchange it as JSON, so fields must not be renamed.
type request struct {
	Add   []batch    `json:",omitempty"` // for the leader, which answers with one boolean each: whether it is committed
	Flush *selection `json:",omitempty"` // answered when the leader has confirmed those users
	// Unsettled is answered with a boolean: whether the node has unconfirmed users, or can still get some.
	Unsettled bool `json:",omitempty"`
}

// batch has users of one app.
type batch struct {
	Assignment assignment
	Digests    []byte
	Overflow   bool `json:",omitempty"` // further users were dropped
}

// maxRequestUsers bounds a request, and is low enough for one block.
const maxRequestUsers = 20_000

// assignment says where the users of an app count for the time being.
type assignment struct {
	App          string
	Owner        Owner
	Month, Cycle meter.Period
}

func (a assignment) windows() []Window {
	windows := []Window{{a.App, a.Owner.Incarnation, a.Owner.Account, a.Month}}
	if a.Cycle != a.Month {
		windows = append(windows, Window{a.App, a.Owner.Incarnation, a.Owner.Account, a.Cycle})
	}
	return windows
}

// period returns the time that both windows have in common.
func (a assignment) period() meter.Period { return a.Month.Intersect(a.Cycle) }

// selection selects assignments. The zero value selects all.
type selection struct {
	App     string `json:",omitempty"`
	EndedMs int64  `json:",omitempty"` // a window has ended by this time
}

func (s selection) has(a assignment) bool {
	return (s.App == "" || s.App == a.App) && (s.EndedMs == 0 || a.period().ToMs <= s.EndedMs)
}

func decodeRequest(encoded []byte) (r request, err error) {
	if err := json.Unmarshal(encoded, &r); err != nil {
		return r, fmt.Errorf("invalid request about active users: %w", err)
	}
	for _, b := range r.Add {
		if size := len(digest{}); len(b.Digests)%size != 0 || len(b.Digests) > maxRequestUsers*size {
			return r, fmt.Errorf("invalid request about active users: a batch has %d bytes", len(b.Digests))
		}
	}
	return r, nil
}

var errNoLeader = errors.New("no leader is ready to count active users")

// Answer answers the request of another node.
func (s *Service) Answer(ctx context.Context, encoded []byte) ([]byte, error) {
	r, err := decodeRequest(encoded)
	if err != nil {
		return nil, err
	}
	if r.Unsettled {
		return json.Marshal(s.Collector.unsettled())
	}
	if r.Flush != nil {
		return nil, s.Collector.send(ctx, *r.Flush)
	}
	done, err := s.Counter.add(ctx, r.Add)
	if err != nil {
		return nil, err
	}
	return json.Marshal(done)
}
