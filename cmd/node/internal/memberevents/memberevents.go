// Package memberevents decides for which apps the partition log records channel members, and serves the member set to package pull.
package memberevents

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"

	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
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
	// Configured returns the apps of the configuration in force.
	Configured func() []config.App
	// WithRules returns the apps that have an enabled rule for member events.
	WithRules func() []string
	// Changed is called when the result of Enabled may have changed for some app.
	Changed func()

	refreshing sync.Mutex
	wanted     atomic.Pointer[map[string]bool]
}

// Refresh reads the configuration and the rules again.
func (s *Switch) Refresh() {
	s.refreshing.Lock()
	wanted := map[string]bool{}
	for _, app := range s.Configured() {
		if app.MemberEvents {
			wanted[app.ID] = true
		}
	}
	for _, app := range s.WithRules() {
		wanted[app] = true
	}
	changed := !maps.Equal(s.apps(), wanted)
	s.wanted.Store(&wanted)
	s.refreshing.Unlock()
	if changed {
		s.Changed()
	}
}

func (s *Switch) apps() map[string]bool {
	if wanted := s.wanted.Load(); wanted != nil {
		return *wanted
	}
	return nil
}

// InUse reports whether any app wants member events.
func (s *Switch) InUse() bool { return len(s.apps()) > 0 }

// Enabled reports whether owners have to record an app's members. It never blocks.
func (s *Switch) Enabled(app string) bool {
	return s.apps()[app] && s.Log.Active(protocol.MemberEvents)
}

// Run enables member events when the cluster reaches their feature level. It returns then, or when ctx ends.
func (s *Switch) Run(ctx context.Context) {
	if s.Log.WaitActive(ctx, protocol.MemberEvents) == nil && s.InUse() {
		s.Changed()
	}
}

// MemberEvents implements pull.MemberSource.
func (s *Switch) MemberEvents(app string) error {
	switch {
	case !s.apps()[app]:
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
