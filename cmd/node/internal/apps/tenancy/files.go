package tenancy

import "time"

// Files is what the cluster knows about the apps of configuration files.
type Files struct {
	// Apps has the apps of the configuration by ID, including those that are withheld.
	Apps map[string]Claim
	// Applied means that these apps were committed for the whole cluster. Otherwise they are only those of the leader's file.
	Applied bool
	// Agreed means that an operator applied them, or that no member's file has other apps.
	Agreed bool
}

// witnessPeriod is how long one leader must itself have seen that no app has an ID before it removes the ID's data. It is measured on
// the monotonic clock. After a long outage or a step of the clocks, an operator therefore has time to correct the configuration.
const witnessPeriod = 24 * time.Hour

// deletionPeriod is how long an app's row may outlast the state Deleted. After that, the deletion has failed, or the release that
// stored the state has created the app again.
const deletionPeriod = time.Minute

// sighting is what the leader knows about one app ID.
type sighting struct {
	files     Files
	atRunTime bool          // an app with the ID was created through an API
	unclaimed time.Duration // for how long this leader has seen the ID reserved and absent from the configuration
	now       time.Time
}

// follow returns the record that an app ID should have, given the configuration.
func (r Record) follow(app string, s sighting) Record {
	claim, inFile := s.files.Apps[app]
	switch {
	case r.State == Removing:
	case inFile && !r.Withholds(claim):
		next := r.next(Configured, claim.Account, 0)
		next.Keys = claim.Keys
		return next
	case r.State == Idle:
	case r.State == Configured && (inFile || s.files.Applied && !s.atRunTime):
		return r.next(Retained, r.Account, s.now.UnixMilli())
	case r.abandoned(app, s):
		return r.next(Removing, r.Account, s.now.UnixMilli())
	case inFile: // the evidence conflicts, so the operator decides
	case s.atRunTime && (r.State != Deleted || s.unclaimed > deletionPeriod):
		return r.next(Idle, r.Account, 0)
	case r.State == Deleted && !s.atRunTime && s.files.Agreed:
		r.Unused = true
	}
	return r
}

// abandoned is the only rule by which an app's data is erased without a command from the operator: no app has claimed the ID for
// RetentionPeriod, all members agree on that, and this leader has seen it for witnessPeriod.
func (r Record) abandoned(app string, s sighting) bool {
	_, inFile := s.files.Apps[app]
	filesLost := r.State == Retained && !s.files.Applied && len(s.files.Apps) == 0 // a file without apps removes none
	return r.Reserved() && !inFile && !s.atRunTime && s.files.Agreed && !filesLost && s.unclaimed >= witnessPeriod && !s.now.Before(r.KeptUntil())
}

// KeptUntil returns the earliest time at which the data of a reserved ID is removed automatically.
func (r Record) KeptUntil() time.Time { return time.UnixMilli(r.SinceMs).Add(RetentionPeriod).UTC() }
