package workers

import (
	"context"
	"slices"
	"sync"
	"time"

	"innkeeper/raftstore/workers"
)

const (
	// checksPerRound is how many channels of a group are checked concurrently. Their results share a commit.
	checksPerRound = 128
	// checkPause follows a round without a result.
	checkPause = time.Second
	// dueGroups bounds Service.checksDue. The supervisor repeats the requests that are dropped.
	dueGroups = 256
)

// Histories reads channels for the checks of package workers.
type Histories interface {
	// FirstUnread returns the serial of the first question that a group has not acknowledged, or "".
	FirstUnread(ctx context.Context, g workers.Group, c workers.Check) (string, error)
}

type groupID struct{ app, group string }

func (s *Service) requestChecks(g workers.Group) {
	if g.Checks == 0 {
		return
	}
	select {
	case s.checksDue <- groupID{g.App, g.ID}:
	default:
	}
}

// runChecks runs one goroutine for each group with checks, so that no app delays another.
func (s *Service) runChecks(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	var running sync.Map // the set of groups
	for {
		select {
		case <-ctx.Done():
			return
		case id := <-s.checksDue:
			_, known := running.LoadOrStore(id, nil)
			if !known {
				wg.Go(func() {
					defer running.Delete(id)
					s.checkGroup(ctx, id)
				})
			}
		}
	}
}

func (s *Service) checkGroup(ctx context.Context, id groupID) {
	for ctx.Err() == nil && s.cfg.Log.IsLeader() {
		var g workers.Group
		var checks []workers.Check
		s.cfg.Log.Read(func(state *workers.State) {
			g, _ = state.Group(id.app, id.group) // a deleted group has no checks
			checks = state.Checks(id.app, id.group, checksPerRound)
		})
		if len(checks) == 0 {
			return
		}
		results := s.readChannels(ctx, g, checks)
		committed := s.commitResults(ctx, id, results)
		if committed {
			continue
		}
		select {
		case <-time.After(checkPause):
		case <-ctx.Done():
		}
	}
}

// readChannels omits the checks that have failed.
func (s *Service) readChannels(ctx context.Context, g workers.Group, checks []workers.Check) []workers.CheckResult {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	results := make([]workers.CheckResult, len(checks))
	var wg sync.WaitGroup
	for i, c := range checks {
		wg.Go(func() {
			unread, err := s.cfg.Histories.FirstUnread(ctx, g, c)
			if err != nil && s.isPending(g.App, c) {
				s.cfg.Logger.Debug("check for unread questions failed", "app", g.App, "group", g.ID, "channel", c.Channel, "err", err)
				return
			}
			results[i] = workers.CheckResult{Channel: []byte(c.Channel), Token: c.Token, Unread: unread}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(results, func(r workers.CheckResult) bool { return r.Token == 0 })
}

// isPending is false for a check that a new job has superseded. Its publish is refused, and the log ignores its result.
func (s *Service) isPending(app string, c workers.Check) (pending bool) {
	s.cfg.Log.Read(func(state *workers.State) { pending = state.IsCheck(app, c.Channel, c.Token) })
	return pending
}

func (s *Service) commitResults(ctx context.Context, id groupID, results []workers.CheckResult) bool {
	if len(results) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	s.agenda.add(id.app)
	return s.cfg.Log.Apply(ctx, workers.Command{Op: workers.OpChecked, App: id.app, Group: id.group, Results: results}) == nil
}
