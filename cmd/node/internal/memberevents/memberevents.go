// Package memberevents decides for which apps the partition log records channel members, and serves the member set to package pull.
package memberevents

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"

	"innkeeper/cluster/protocol"
	"innkeeper/raftstore"
	"innkeeper/transport/backend/pull"
	"innkeeper/transport/errcode"
)

// Log is the part of the partition log that a Switch uses.
type Log interface {
	protocol.Gate
	WaitActive(context.Context, protocol.Feature) error
	MemberPage(raftstore.MemberQuery) ([]raftstore.ChannelMember, bool, error)
}

// Switch knows which apps have member events. It is safe for concurrent use.
type Switch struct {
	Log Log
	// Wants reports whether the configuration or an enabled rule asks for an app's member events.
	Wants func(app string) bool
	// Activated is called when the cluster has reached the feature level of member events, if some app wants them.
	Activated func()

	wanted sync.Map // app ID → nil
	count  atomic.Int64
}

// Refresh asks Wants again about some apps, and returns those whose result has changed. Calls must not overlap.
func (s *Switch) Refresh(apps []string) (changed []string) {
	for _, app := range apps {
		switch wants := s.Wants(app); {
		case wants == s.wants(app):
			continue
		case wants:
			s.wanted.Store(app, nil)
			s.count.Add(1)
		default:
			s.wanted.Delete(app)
			s.count.Add(-1)
		}
		changed = append(changed, app)
	}
	return changed
}

func (s *Switch) wants(app string) bool {
	_, found := s.wanted.Load(app)
	return found
}

// InUse reports whether any app wants member events.
func (s *Switch) InUse() bool { return s.count.Load() > 0 }

// Enabled reports whether owners have to record an app's members. It never blocks.
func (s *Switch) Enabled(app string) bool { return s.wants(app) && s.Log.Active(protocol.MemberEvents) }

// Run enables member events when the cluster reaches their feature level. It returns then, or when ctx ends.
func (s *Switch) Run(ctx context.Context) {
	if s.Log.WaitActive(ctx, protocol.MemberEvents) == nil && s.InUse() {
		s.Activated()
	}
}

// MemberEvents implements pull.MemberSource.
func (s *Switch) MemberEvents(app string) error {
	switch {
	case !s.wants(app):
		return errcode.Errorf(errcode.BadRequest,
			"member events are off for app %q; set member_events: true for the app, or add a rule with the source channel.members", app)
	case !s.Enabled(app):
		return errcode.Errorf(errcode.Timeout,
			"member events start when all nodes support feature level %d; retry, or upgrade the nodes that innkeeper cluster status lists as older", protocol.MemberEvents.Level()).
			WithStatus(http.StatusServiceUnavailable)
	}
	return nil
}

// MemberPage implements pull.MemberSource.
func (s *Switch) MemberPage(q pull.MemberQuery) ([]pull.Member, bool, error) {
	page, more, err := s.Log.MemberPage(raftstore.MemberQuery(q))
	if errors.Is(err, raftstore.ErrCompacted) {
		err = pull.ErrCompacted
	}
	members := make([]pull.Member, len(page))
	for i, m := range page {
		members[i] = pull.Member(m)
	}
	return members, more, err
}
