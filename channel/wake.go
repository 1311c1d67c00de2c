package channel

import "innkeeper/channel/frame"

// A question for a worker group with wake names is accepted only when the partition log has a job for its channel, so no crash can leave
// it without one (G15). Until then, it waits in the queue of fence.go.

// Jobs knows which channels have jobs.
type Jobs interface {
	// SleepingGroups returns the worker groups for which a publish has a question, and in which the channel has no job. It must not block.
	SleepingGroups(app, name string, p *frame.Publish) []string
}

// requestJobs asks for the jobs that an input lacks, and reports whether there are any.
func (x *stepper) requestJobs(in *Input) bool {
	readable := in.Kind == InPublish && !in.Publish.Ephemeral && !x.s.profile.Meta
	if !readable || x.now.Jobs == nil {
		return false
	}
	groups := x.now.Jobs.SleepingGroups(x.s.App(), x.s.name, in.Publish)
	for _, group := range groups {
		x.effects = append(x.effects, Effect{Kind: RequestJob, User: group})
	}
	return len(groups) > 0
}

// holdsClients reports whether a client's publish waits for a job. Later ones must not overtake it.
func (e *extras) holdsClients() bool {
	if e == nil {
		return false
	}
	for i := range e.unchecked {
		if e.unchecked[i].Publish.Fence == 0 {
			return true
		}
	}
	return false
}
