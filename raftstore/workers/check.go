package workers

import "fmt"

// A question can arrive while a channel's last job ends. In a group with wake names, the release therefore begins a check, which has a
// fencing token but no worker. The leader makes an empty publish with that token. Its confirmation proves that the owner has applied the
// release, so each later question wakes the channel. The leader then looks for earlier ones in the history, and commits OpChecked.

// Check is a channel that may have questions after its group's position.
type Check struct {
	Channel string
	Token   uint64
	FloorMs int64
}

// CheckResult ends a Check. It is stored in the partition log; never rename its JSON fields.
type CheckResult struct {
	Channel []byte `json:"c"`
	Token   uint64 `json:"t"`
	Unread  string `json:"u,omitempty"` // the serial of the first question that no job has acknowledged
}

// Checks returns up to limit checks of a group. The choice is random, so that unavailable channels do not block the others.
func (s *State) Checks(app, group string, limit int) (checks []Check) {
	g := s.group(app, group)
	if g == nil {
		return nil
	}
	for t := range g.checking {
		if len(checks) == limit {
			break
		}
		checks = append(checks, Check{t.channel, t.CheckToken, t.FloorMs})
	}
	return checks
}

// IsCheck reports whether a fencing token is that of a channel's current check.
func (s *State) IsCheck(app, channel string, token uint64) bool {
	for _, g := range s.groups[app] {
		if g.tasks[channel].hasCheck(token) {
			return true
		}
	}
	return false
}

// hasCheck accepts a nil task.
func (t *task) hasCheck(token uint64) bool {
	return t != nil && t.Phase.checking() && t.CheckToken == token
}

// endWork handles a channel, between two phases, whose last job has reported that nothing is left to do.
func (s *State) endWork(g *group, t *task, vacant bool) {
	t.Asked = false
	if !g.wakes() {
		g.sleep(t, vacant)
		return
	}
	t.CheckToken = s.next()
	g.enterPhase(t, either(vacant, FinalChecking, Checking))
}

func (g *group) sleep(t *task, vacant bool) {
	if vacant {
		delete(g.tasks, t.channel)
	} else {
		g.enterPhase(t, Finished)
	}
}

func (s *State) endCheck(g *group, r CheckResult, nowMs int64) {
	t := g.tasks[string(r.Channel)]
	if !t.hasCheck(r.Token) {
		return
	}
	repeated := r.Unread == t.Unread
	t.Unread = r.Unread
	switch {
	case r.Unread == "":
		g.leavePhase(t)
		t.forgetFailures()
		g.sleep(t, t.Phase.final())
	case repeated: // without a backoff, a handler that never reads this message would run in a tight loop
		g.leavePhase(t)
		f := t.failure(fmt.Sprintf("the job ended without reading the message %s; its handler must read every name of the option wake", r.Unread), nowMs)
		f.During = ""
		g.recordFailure(f)
		t.rememberFailure(t.Session, f.Error)
		t.Unanswered = t.Phase.final()
		s.fail(g, t, false, OutcomeFailed, nowMs)
	default:
		g.wakeTask(t, nowMs)
	}
}
