package workers

import "slices"

// erasedError replaces the error of a job that may have read erased messages.
const erasedError = "the error was erased, because it may quote deleted messages"

// Erasure removes the errors that jobs have reported, because they can quote messages. Never rename its JSON fields.
type Erasure struct {
	Version  uint64   `json:"version"`            // of the table of deletions, up to which this erasure covers the app's rows
	Channels []string `json:"channels,omitempty"` // empty selects all
	UntilMs  int64    `json:"until_ms"`           // jobs that were assigned until then also lose the error that they report later
}

func (g *group) erase(e Erasure) {
	if e.Version <= g.ErasedVersion {
		return
	}
	g.ErasedVersion, g.Failures = e.Version, slices.Clone(g.Failures)
	all := len(e.Channels) == 0
	for i, f := range g.Failures {
		fromJob := f.Worker != "" && f.Channel != ""
		if fromJob && (all || slices.Contains(e.Channels, f.Channel)) {
			g.Failures[i].Error = erased(f.Error)
		}
	}
	if all {
		g.ErasedMs = max(g.ErasedMs, e.UntilMs)
		for _, t := range g.tasks {
			t.Error = erased(t.Error)
		}
	}
	for _, name := range e.Channels {
		if t := g.tasks[name]; t != nil {
			t.Error, t.ErasedMs = erased(t.Error), max(t.ErasedMs, e.UntilMs)
		}
	}
}

// erased leaves an empty error empty, because task.crashes depends on that.
func erased(text string) string {
	if text == "" {
		return ""
	}
	return erasedError
}

// redact returns what may be recorded of the error of a channel's current job.
func (g *group) redact(t *task, text string) string {
	if untilMs := max(g.ErasedMs, t.ErasedMs); untilMs != 0 && t.AssignedMs <= untilMs {
		return erased(text)
	}
	return text
}

// AwaitsErasure reports whether a group of an app has failures, and has not applied a version of the table of deletions.
func (s *State) AwaitsErasure(app string, version uint64) bool {
	return slices.ContainsFunc(s.groups[app], func(g *group) bool { return g.Failed > 0 && g.ErasedVersion < version })
}

// HasHadGroups reports whether a group has ever existed. The log may then have errors of jobs, even if the state has none.
func (s *State) HasHadGroups() bool { return s.last > 0 }
