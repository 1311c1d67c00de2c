package health

import "innkeeper/transport/dispatch/target"

// Reporter decides which results of requests are reported, so that an outage causes one report at each end. The zero value is healthy.
type Reporter struct {
	failing    bool // a request has failed and has not succeeded since
	unresolved bool // a failure was reported, and the recovery was not
	paused     bool // a 410 was reported, and nothing has succeeded since
	advised    bool // an error that needs an operator was reported during this outage
}

// Report says what to report about a failure.
type Report struct {
	Began  bool // it is the first of an outage
	Paused bool // log that the rule is paused
	Error  bool // log the error
}

// Failed records a failure for which no channel is to blame.
func (r *Reporter) Failed(err error, p Pause) Report {
	advise := NeedsChange(err) && !r.advised
	report := Report{Began: !r.failing, Paused: p.Gone && !r.paused}
	report.Error = !report.Paused && (report.Began || advise)
	*r = Reporter{failing: true, unresolved: true, paused: r.paused || p.Gone, advised: r.advised || advise}
	return report
}

// Accepted records a success, and reports whether the target has recovered. failing is set while other requests still fail, and isolated
// while some channels are retried separately.
func (r *Reporter) Accepted(failing, isolated bool) (recovered bool) {
	r.paused = false
	if failing {
		return false
	}
	recovered = r.unresolved && !isolated
	*r = Reporter{unresolved: r.unresolved && isolated}
	return recovered
}

// NeedsChange reports whether only a change of the rule or its target can fix an error.
func NeedsChange(err error) bool {
	e := target.Classify(err)
	return e.Class == target.Setup || e.Class == target.TooLarge && e.Record != nil
}
