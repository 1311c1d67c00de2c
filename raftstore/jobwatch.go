package raftstore

import (
	"slices"

	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/workers"
)

// jobWatch is one call of WorkerLog.WatchJobs.
type jobWatch struct {
	changed func()
	due     bool
}

// jobWatches implements workers.Observer. It is guarded by machine.mu.
type jobWatches struct {
	byApp map[string]map[string][]*jobWatch // and by channel
	due   []*jobWatch

	changed bool // any job has, even if it is not watched on this node

	delays []channelID // whose vacated delays have changed
}

func (j *jobWatches) DelayChanged(app, channel string) {
	j.delays = append(j.delays, channelID{app, channel})
}

func (j *jobWatches) ChannelChanged(app, channel string) {
	j.changed = true
	for _, w := range j.byApp[app][channel] {
		if !w.due {
			w.due, j.due = true, append(j.due, w)
		}
	}
}

func (j *jobWatches) AppChanged(app string) {
	j.changed = true
	for channel := range j.byApp[app] {
		j.ChannelChanged(app, channel)
	}
}

func (j *jobWatches) allChanged() {
	for app := range j.byApp {
		j.AppChanged(app)
	}
}

// take returns the watches whose channels have changed since the previous call.
func (j *jobWatches) take() (due []*jobWatch) {
	due, j.due, j.changed = j.due, nil, false
	for _, w := range due {
		w.due = false
	}
	return due
}

func (j *jobWatches) add(app, channel string, w *jobWatch) {
	if j.byApp == nil {
		j.byApp = map[string]map[string][]*jobWatch{}
	}
	if j.byApp[app] == nil {
		j.byApp[app] = map[string][]*jobWatch{}
	}
	j.byApp[app][channel] = append(j.byApp[app][channel], w)
}

func (j *jobWatches) remove(app, channel string, w *jobWatch) {
	channels := j.byApp[app]
	if rest := slices.DeleteFunc(channels[channel], func(other *jobWatch) bool { return other == w }); len(rest) > 0 {
		channels[channel] = rest
		return
	}
	delete(channels, channel)
	if len(channels) == 0 {
		delete(j.byApp, app)
	}
}

func notifyJobWatches(due []*jobWatch) {
	for _, w := range due {
		w.changed()
	}
}

// JobStates is [workers.State.JobStates], as far as this node has applied the log.
func (l *WorkerLog) JobStates(app, channel string) []workers.JobState {
	return locked(l.store, func(s *fsm.State) []workers.JobState { return s.Workers().JobStates(app, channel) })
}

// WatchJobs calls changed whenever the result of JobStates may have changed, until cancel is called. One more call can follow that.
// changed runs on Raft's FSM goroutine without any lock, and must not block.
func (l *WorkerLog) WatchJobs(app, channel string, changed func()) (cancel func()) {
	m, w := l.store.machine, &jobWatch{changed: changed}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.jobWatches.add(app, channel, w)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.jobWatches.remove(app, channel, w)
	}
}
