package tenancy

import "time"

// Files is what the cluster knows about the apps of configuration files.
type Files struct {
	// Accounts has the account of each app in the configuration.
	Accounts map[string]string
	// Applied means that these apps were committed for the whole cluster. Otherwise they are only those of the leader's file.
	Applied bool
	// Agreed means that an operator applied them, or that no member's file has other apps.
	Agreed bool
}

// witnessPeriod is how long one leader must itself have seen that an app is missing before it removes the app's data. After a long outage
// or a restore, an operator therefore has time to correct the configuration although RetentionPeriod has passed.
const witnessPeriod = 24 * time.Hour

// deletionPeriod is how long an app's row may outlast the state Deleted. After that, the deletion has failed, or a node of an older release
// has created the app again.
const deletionPeriod = time.Minute

// sighting is what the leader knows about one app ID.
type sighting struct {
	files     Files
	atRunTime bool          // an app with the ID was created through an API
	raised    bool          // the feature level already allows removals
	missing   time.Duration // for how long this leader has seen the state Retained
	now       time.Time
}

// follow returns the record that an app ID should have, given the configuration.
func (r Record) follow(app string, s sighting) Record {
	account, inFile := s.files.Accounts[app]
	switch {
	case r.State == Removing:
		return r
	case r.State == Deleted:
		return r.followDeleted(s)
	case inFile && !r.Withholds(account):
		return r.next(Configured, account, 0)
	case r.State == Idle:
		return r
	case s.atRunTime:
		return r.next(Idle, r.Account, 0)
	case !s.files.Applied:
		return r
	case r.State == Configured:
		return r.next(Retained, r.Account, s.now.UnixMilli())
	case s.files.Agreed && s.missing >= witnessPeriod && !s.now.Before(r.KeptUntil()):
		return r.next(Removing, r.Account, s.now.UnixMilli())
	}
	return r
}

// followDeleted begins a postponed removal, unless that would raise the feature level, which rules out a rollback.
func (r Record) followDeleted(s sighting) Record {
	switch {
	case s.atRunTime && s.now.Sub(time.UnixMilli(r.SinceMs)) > deletionPeriod:
		return r.next(Idle, r.Account, 0)
	case !s.atRunTime && s.raised:
		return r.next(Removing, r.Account, s.now.UnixMilli())
	}
	return r
}

// KeptUntil returns the earliest time at which the data of a Retained app is removed automatically.
func (r Record) KeptUntil() time.Time { return time.UnixMilli(r.SinceMs).Add(RetentionPeriod).UTC() }
