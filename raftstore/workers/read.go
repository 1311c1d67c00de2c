package workers

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Validity is what a copy of the state knows about a fencing token.
type Validity uint8

// The validities.
const (
	Unknown Validity = iota // the token is newer than this copy
	Valid
	Ended
)

// Check returns the validity of a fencing token. It stays valid while its job stops, because no successor can start before the release.
func (s *State) Check(token uint64) Validity {
	if token > s.last {
		return Unknown
	}
	if s.held[token] != nil {
		return Valid
	}
	return Ended
}

// CheckFor is Check for a token that an app presents. Any key can sign one, so the token of another app looks like one that has ended.
func (s *State) CheckFor(app string, token uint64) Validity {
	if t := s.held[token]; t != nil && t.worker.app != app {
		return Ended
	}
	return s.Check(token)
}

// lingerAfterMs is twice the time for which the libraries finish messages by default.
const lingerAfterMs = 10 * 60_000

// WritesAsClient reports whether a write with a token counts toward usage and limits like that of any client. It does if the channel is
// not the job's, because any key can sign a token for another one. It also does after the channel's jobs have written for ten minutes
// while it was vacant. That time counts from the first such call, so neither an outage nor a new assignment changes it.
func (s *State) WritesAsClient(channel string, token uint64, nowMs int64) bool {
	t := s.held[token]
	if t == nil {
		return false // the write is refused
	}
	if t.channel != channel {
		return true
	}
	if vacant := t.Phase == Stopping || t.Phase == FinalRunning; !vacant {
		return false
	}
	if t.vacantWriteMs == 0 {
		t.vacantWriteMs = nowMs
	}
	return nowMs-t.vacantWriteMs > lingerAfterMs
}

// Group summarizes a group. Its JSON is that of the HTTP API.
type Group struct {
	App      string `json:"app"`
	ID       string `json:"id"`
	Prefix   string `json:"prefix"`
	Workers  int    `json:"workers"`
	Capacity int    `json:"capacity"` // of the workers that are not draining
	Assigned int    `json:"assigned"`
	Waiting  int    `json:"waiting"` // for capacity, for the end of a backoff, or for the previous holder to stop
	Total    int    `json:"total"`   // Assigned plus Waiting
	Finished int    `json:"finished"`
	Failed   uint64 `json:"failed"` // failures since the group was created
	// LimitedBy is the scope, such as app/demo, whose limit on assignments makes channels wait.
	LimitedBy string `json:"limited_by,omitempty"`

	FinalRuns      int    `json:"final_runs,omitempty"`      // the part of Total that is final runs and follow-up jobs
	FailingWorkers int    `json:"failing_workers,omitempty"` // the part of Workers that gets only trials
	FailedSaves    uint64 `json:"failed_saves,omitempty"`    // the part of Failed that happened while stopping or in a final run

	Wake  []string `json:"wake,omitempty"`  // the names of the messages that start a job
	Terms int      `json:"terms,omitempty"` // the channels that have terms

	Checks  int     `json:"-"` // see Check
	Held    int     `json:"-"` // assignments that have not been released
	Quotas  []Quota `json:"-"`
	RetryMs int64   `json:"-"` // when OpRetry is next due; 0 is never

	ErasedVersion uint64 `json:"-"` // the latest Erasure.Version
	Recorded      bool   `json:"-"` // its assignments append events
}

func (g *group) summary() Group {
	sum := Group{
		App: g.App, ID: g.ID, Prefix: g.Prefix, Workers: len(g.workers), Failed: g.Failed, Held: g.held(), Quotas: g.Quotas,
		Assigned: g.counts[Running], Waiting: g.counts[Waiting] + g.counts[Backoff] + g.counts[Reoccupied], Finished: g.counts[Finished],
	}
	finalsWaiting := g.counts[FinalWaiting] + g.counts[FinalBackoff]
	sum.Assigned, sum.Waiting = sum.Assigned+g.counts[FinalRunning], sum.Waiting+finalsWaiting
	sum.FinalRuns, sum.FailedSaves = g.counts[FinalRunning]+finalsWaiting, g.FailedSaves
	if g.Reads { // such a job can answer for minutes after its channel was vacated, so an autoscaler must keep its worker
		sum.Assigned += g.counts[Stopping]
	}
	sum.Wake, sum.Checks = g.Wake, len(g.checking)
	sum.Finished += g.counts[Checking] + g.counts[Ending]
	sum.ErasedVersion, sum.Recorded = g.ErasedVersion, g.Recorded
	sum.Total = sum.Assigned + sum.Waiting
	for _, w := range g.workers {
		if !w.Draining {
			sum.Capacity += w.Capacity
		}
		if w.failing() {
			sum.FailingWorkers++
		}
		sum.RetryMs = earliest(sum.RetryMs, w.dueMs())
	}
	if g.queued() > 0 {
		sum.LimitedBy = g.exhausted()
	}
	if len(g.backoff) > 0 {
		sum.RetryMs = earliest(sum.RetryMs, g.backoff[0].RetryMs)
	}
	if len(g.deadlines) > 0 {
		sum.RetryMs = earliest(sum.RetryMs, g.deadlines[0].DeadlineMs)
	}
	sum.Terms = len(g.terms)
	if sum.Terms > 0 && g.termsDue[0].dueMs() != neverMs {
		sum.RetryMs = earliest(sum.RetryMs, g.termsDue[0].dueMs())
	}
	return sum
}

func (s *State) allGroups() (groups []*group) {
	for _, app := range slices.Sorted(maps.Keys(s.groups)) {
		groups = append(groups, s.groups[app]...)
	}
	return groups
}

// Groups summarizes the groups of an app, or of all apps if app is empty.
func (s *State) Groups(app string) []Group {
	groups := s.groups[app]
	if app == "" {
		groups = s.allGroups()
	}
	list := make([]Group, len(groups))
	for i, g := range groups {
		list[i] = g.summary()
	}
	return list
}

// Group summarizes one group.
func (s *State) Group(app, id string) (Group, error) {
	if g := s.group(app, id); g != nil {
		return g.summary(), nil
	}
	return Group{}, NoGroup(id)
}

// Worker describes a worker. Its JSON is that of the HTTP API.
type Worker struct {
	ID       string `json:"id"`
	Capacity int    `json:"capacity"`
	Assigned int    `json:"assigned"` // including the ended assignments that it has not released
	Draining bool   `json:"draining"`
	LeaseMs  int64  `json:"lease_ms"`
	JoinedMs int64  `json:"joined_ms"`
	FinalRun bool   `json:"final_run,omitempty"`
	Failing  bool   `json:"failing,omitempty"`
	Limits

	Session    uint64 `json:"-"`
	Receipts   bool   `json:"-"`
	FinishMs   int64  `json:"-"`
	GroupReads bool   `json:"-"` // the handler of its group reads messages

	Wake     []string `json:"-"`
	WakeOnly bool     `json:"-"`
}

func (w *worker) describe(g *group) Worker {
	return Worker{
		ID: w.ID, Capacity: w.Capacity, Assigned: w.tasks.Len(), Draining: w.Draining, LeaseMs: w.LeaseMs, JoinedMs: w.JoinedMs, Session: w.Session,
		FinalRun: w.FinalRun, Failing: w.failing(), Receipts: w.Receipts, FinishMs: w.FinishMs, GroupReads: g.Reads, Wake: w.Wake,
		WakeOnly: w.WakeOnly, Limits: w.Limits,
	}
}

// Workers describes the workers of a group, ordered by ID.
func (s *State) Workers(app, id string) []Worker {
	list := []Worker{}
	if g := s.group(app, id); g != nil {
		for _, w := range g.workers {
			list = append(list, w.describe(g))
		}
	}
	return list
}

// Worker describes one worker, and returns the prefix of its group. The error is ErrNoSession if only the group exists.
func (s *State) Worker(app, group, id string) (w Worker, prefix string, err error) {
	g := s.group(app, group)
	if g == nil {
		return w, "", NoGroup(group)
	}
	if found := g.worker(id); found != nil {
		return found.describe(g), g.Prefix, nil
	}
	return w, g.Prefix, ErrNoSession
}

// Channel describes a channel of a group. Its JSON is that of the HTTP API.
type Channel struct {
	Name     string `json:"channel"`
	State    string `json:"state"`
	Worker   string `json:"worker,omitempty"`
	Token    uint64 `json:"fencing_token,omitempty"`
	SinceMs  int64  `json:"since_ms"` // when it became occupied
	Failures int    `json:"failures,omitempty"`
	RetryMs  int64  `json:"retry_ms,omitempty"`
	Error    string `json:"error,omitempty"` // of its last failure

	DeadlineMs int64  `json:"deadline_ms,omitempty"` // when its session ends
	Ended      string `json:"ended,omitempty"`       // why its session was ended early
	Ready      bool   `json:"ready,omitempty"`
	Terms      *Terms `json:"terms,omitempty"`     // without their data
	FinalRun   bool   `json:"final_run,omitempty"` // false in a phase final_* means a follow-up job

	// These are not set in Changes.
	Position int  `json:"position,omitempty"` // as in JobState
	Idle     bool `json:"idle,omitempty"`     // it has no job, and a question would start one

	FollowUp   bool  `json:"-"`
	Reoccupied bool  `json:"-"`
	Start      Start `json:"-"`
	AfterMs    int64 `json:"-"` // where a job without receipts begins to read; only in Changes
	Data       Value `json:"-"` // of its terms; only in Changes
}

func (g *group) describe(t *task) Channel {
	c := Channel{
		Name: t.channel, State: t.Phase.String(), Token: t.Token, SinceMs: t.OccupiedMs, Failures: t.Failures, RetryMs: t.RetryMs, Error: t.Error,
		FinalRun: t.kind() == finalRun, FollowUp: t.kind() == followUp, Reoccupied: t.Phase == Reoccupied, Start: t.Start,
		DeadlineMs: g.deadlineOf(t), Ended: t.Ended, Ready: t.notes().Ready != "", Terms: g.describeTerms(t.channel),
	}
	if t.worker != nil {
		c.Worker = t.worker.ID
	}
	return c
}

// explain describes a channel for operators, in agreement with what its viewers see. The channel need not have a task.
func (g *group) explain(channel string) Channel {
	c := Channel{Name: channel, State: "none", Terms: g.describeTerms(channel)}
	if t := g.tasks[channel]; t != nil {
		c = g.describe(t)
	}
	view := g.view(channel)
	c.Position, c.Idle = view.Position, view.Reason == ReasonIdle
	if view.Reason == ReasonMaxRuntime {
		c.Ended = ReasonMaxRuntime
	}
	return c
}

// Details is a group with its workers, recent failures and a sample of its channels.
type Details struct {
	Group
	WorkerList []Worker  `json:"worker_list"`
	Channels   []Channel `json:"channels"`
	Failures   []Failure `json:"recent_failures"`
}

// Details describes a group. It lists up to limit channels that are not assigned, and up to limit that are, so its cost does not depend
// on the size of the group, except that the first position sorts the queue. If channel is not empty, it lists only that one.
func (s *State) Details(app, id, channel string, limit int) (Details, error) {
	g := s.group(app, id)
	if g == nil {
		return Details{}, NoGroup(id)
	}
	d := Details{Group: g.summary(), WorkerList: s.Workers(app, id), Channels: []Channel{}, Failures: append([]Failure{}, g.Failures...)}
	if channel != "" {
		if g.tasks[channel] != nil || g.terms[channel] != nil {
			d.Channels = append(d.Channels, g.explain(channel))
		}
		return d, nil
	}
	for _, q := range []taskQueue{g.backoff, g.finals, g.followUps, g.waiting, g.seeking} {
		for _, t := range q[:min(len(q), limit-len(d.Channels))] {
			d.Channels = append(d.Channels, g.explain(t.channel))
		}
	}
	limit += len(d.Channels)
	for _, w := range g.workers {
		for e := w.tasks.Front(); e != nil && len(d.Channels) < limit; e = e.Next() {
			d.Channels = append(d.Channels, g.explain(e.Value.(*task).channel))
		}
	}
	slices.SortFunc(d.Channels, func(a, b Channel) int {
		return cmp.Or(strings.Compare(a.Worker, b.Worker), strings.Compare(a.Name, b.Name))
	})
	return d, nil
}

// Job is the state of one channel in one group. Its JSON is that of the admin API.
type Job struct {
	Group string `json:"group"`
	Channel
	Reason string `json:"reason,omitempty"` // why no worker runs it

	// These report whether OpStop and OpStart would have an effect.
	CanStop  bool `json:"can_stop,omitempty"`
	CanStart bool `json:"can_start,omitempty"`
}

// Jobs describes a channel in each group that has it. The last error is also shown after the group has forgotten the channel, as long
// as it is among the recent failures.
func (s *State) Jobs(app, channel string) (jobs []Job) {
	for _, g := range s.groups[app] {
		if !strings.HasPrefix(channel, g.Prefix) {
			continue
		}
		job := Job{Group: g.ID, Channel: g.explain(channel), Reason: g.whyNoJob(channel)}
		t := g.tasks[channel]
		job.CanStop = t.canStop() && (t.Phase != Stopping || g.Reads) // only a job that reads messages continues on a vacated channel
		job.CanStart, _ = g.checkControl(OpStart, channel)            // a refusal has no effect
		if i := slices.IndexFunc(g.Failures, func(f Failure) bool { return f.Channel == channel }); i >= 0 {
			job.Error = cmp.Or(job.Error, g.Failures[i].Error)
		}
		job.Error = withoutOutput(job.Error)
		jobs = append(jobs, job)
	}
	return jobs
}

// whyNoJob returns "" for a channel that a worker holds.
func (g *group) whyNoJob(channel string) string {
	switch t := g.tasks[channel]; {
	case t != nil && t.Phase.held():
		return ""
	case g.spent(channel):
		return "the deadline of its terms has passed"
	case t != nil && t.Ended != "" && g.wakes():
		return "its job has ended (" + t.Ended + "); an open or new question starts another"
	case t != nil && t.Ended != "":
		return "its job has ended (" + t.Ended + "), and does not run again until the channel is next occupied or the job is started"
	case g.wakes() && (t == nil || t.Phase.asleep()):
		return "no question is waiting"
	case t == nil:
		return "the channel is vacant"
	case t.Phase.asleep():
		return "its job has finished, and does not run again until the channel is next occupied"
	case t.RetryMs != 0:
		return "its job has failed, and runs again after a backoff"
	case len(g.workers) == 0:
		return "the group has no workers"
	case g.exhausted() != "":
		return "the limit assignments of " + g.exhausted() + " is reached"
	}
	return "all workers are full, draining or failing, or do not accept this kind of run"
}

// Changes is what has happened to a worker's assignments after a cursor.
type Changes struct {
	Cursor      uint64
	Start, Stop []Channel
	Deadlines   []Deadline
	Crowded     bool // a question of the group waits for a place

	Restored Restored // of the group
	Wake     []string // likewise
}

// Changes returns up to limit changes after a cursor, oldest first. Cursor 0 yields all assignments that the worker has not released.
// Unless a deadline has changed, the cost depends only on the number of changes after the cursor. The error is ErrNoSession if the cursor is from another session.
func (s *State) Changes(app, group, id string, cursor uint64, limit int) (Changes, error) {
	g := s.group(app, group)
	if g == nil {
		return Changes{}, ErrNoSession
	}
	w := g.worker(id)
	if w == nil || cursor != 0 && cursor < w.Session || cursor > s.last {
		return Changes{}, ErrNoSession
	}
	c := Changes{Cursor: max(cursor, w.Session), Crowded: g.isCrowded(), Restored: g.Restored, Wake: g.Wake}
	changed, retimed := w.changedAfter(cursor, limit), w.retimedAfter(cursor)
	for ; limit > 0 && len(changed)+len(retimed) > 0; limit-- {
		if len(retimed) > 0 && (len(changed) == 0 || retimed[0].Notes.Retimed < changed[0].Changed) {
			c.Deadlines = append(c.Deadlines, Deadline{retimed[0].Token, g.deadlineOf(retimed[0])})
			c.Cursor, retimed = retimed[0].Notes.Retimed, retimed[1:]
			continue
		}
		t := changed[0]
		changed = changed[1:]
		one := g.describe(t)
		one.Data = Value(g.termsOf(t.channel).Data)
		one.AfterMs = catchUpMs(t.OccupiedMs, t.vacatedMs)
		if t.Unsaved && w.FinalRun {
			one.SinceMs = t.UnsavedMs
			one.AfterMs = catchUpMs(t.UnsavedMs, t.unsavedVacatedMs)
		}
		if c.Cursor = t.Changed; t.Phase.stopping() {
			c.Stop = append(c.Stop, one)
		} else {
			c.Start = append(c.Start, one)
		}
	}
	return c, nil
}
