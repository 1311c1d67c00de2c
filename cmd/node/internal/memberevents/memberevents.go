// Package memberevents decides for which apps the partition log records channel members, and serves the member set to package pull.
package memberevents

import (
	"errors"
	"sync"

	"innkeeper/raftstore"
	"innkeeper/transport/backend/pull"
	"innkeeper/transport/errcode"
)

// Log is the part of the partition log that a Switch uses.
type Log interface {
	MemberPage(raftstore.MemberQuery) ([]raftstore.ChannelMember, bool, error)
}

// Switch knows which apps have member events. It is safe for concurrent use.
type Switch struct {
	Log Log
	// Wants reports whether the configuration or an enabled rule asks for an app's member events.
	Wants func(app string) bool

	wanted sync.Map // app ID → nil
}

// Refresh asks Wants again about some apps, and returns those whose result has changed. Calls must not overlap.
func (s *Switch) Refresh(apps []string) (changed []string) {
	for _, app := range apps {
		wants := s.Wants(app)
		if wants == s.Enabled(app) {
			continue
		}
		if wants {
			s.wanted.Store(app, nil)
		} else {
			s.wanted.Delete(app)
		}
		changed = append(changed, app)
	}
	return changed
}

// Enabled reports whether owners have to record an app's members. It never blocks.
func (s *Switch) Enabled(app string) bool {
	_, found := s.wanted.Load(app)
	return found
}

// MemberEvents implements pull.MemberSource.
func (s *Switch) MemberEvents(app string) error {
	if !s.Enabled(app) {
		return errcode.Errorf(errcode.BadRequest,
			"member events are off for app %q; set member_events: true for the app, or add a rule with the source channel.members", app)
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
