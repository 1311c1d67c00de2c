package tenancy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/actor/std/tick"
)

const (
	passInterval = 500 * time.Millisecond
	// passTimeout bounds one pass over a removal. The next pass continues with what is left.
	passTimeout = 10 * time.Second
	// settlePeriod is how long an app must be inactive before its data is removed. Its last usage is metered meanwhile.
	settlePeriod = 2 * time.Second
	// reviewInterval is how often the records are compared with a configuration that has not changed.
	reviewInterval = 10 * time.Minute
	// concurrentApps is how many apps the leader works on at a time.
	concurrentApps = 16
)

// leader is the state of one period of leadership. Nothing in it is needed to resume a removal.
type leader struct {
	*Service
	ends         sync.Map           // app ID to its end, while the app is inactive
	absences     map[string]absence // by reserved app ID that the configuration does not have
	unserved     []string           // IDs with data but without an app, as of the last review. An app that is created at run time takes them over
	filesVersion uint64
	reviewed     time.Time
}

// end is when the leader found an app inactive.
type end struct {
	clusterMs int64
	seen      time.Time
}

// absence is since when the leader has seen one reservation of an ID unclaimed.
type absence struct {
	reservedMs int64
	seen       time.Time
}

// Run follows the configuration and carries out removals whenever this node leads, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var l *leader
	ticker := tick.Every(passInterval)
	for sleep.Until(ctx, ticker.Next()) {
		if !s.cfg.Leads() {
			l = nil
			continue
		}
		if l == nil {
			l = newLeader(s)
		}
		l.work(ctx)
	}
}

func newLeader(s *Service) *leader { return &leader{Service: s, absences: map[string]absence{}} }

func (l *leader) work(ctx context.Context) {
	if err := l.review(ctx); err != nil {
		l.cfg.Logger.Debug("the apps of the configuration have not been recorded yet", "err", err)
	}
	removing := slices.DeleteFunc(l.cfg.Records.Reserved(), func(app string) bool { return l.cfg.Records.Of(app).State != Removing })
	forEach(removing, func(app string) { l.advance(ctx, app) })
}

func forEach(apps []string, do func(app string)) {
	for batch := range slices.Chunk(apps, concurrentApps) {
		var all sync.WaitGroup
		for _, app := range batch {
			all.Go(func() { do(app) })
		}
		all.Wait()
	}
}

// review updates the records of the apps that have entered or left the configuration.
func (l *leader) review(ctx context.Context) error {
	version := l.cfg.FilesVersion()
	due := version != l.filesVersion || time.Since(l.reviewed) >= reviewInterval || slices.ContainsFunc(l.unserved, l.cfg.AtRunTime)
	if !due {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	l.reviewed = time.Time{} // until this review has succeeded
	changes, err := l.confirmedPlan(ctx)
	if err != nil {
		return err
	}
	failures := make(chan error, len(changes))
	forEach(slices.Sorted(maps.Keys(changes)), func(app string) {
		if err := l.commit(ctx, app, changes[app]); err != nil {
			failures <- err
		}
	})
	if len(failures) > 0 {
		return <-failures
	}
	l.filesVersion, l.reviewed = version, time.Now()
	return nil
}

// confirmedPlan returns the changes that follow from all committed entries. Confirming costs a log entry, which an empty plan does not need:
// a later write to the records or the applied apps changes FilesVersion, and a later leader makes its own review.
func (l *leader) confirmedPlan(ctx context.Context) (map[string]Record, error) {
	if l.cfg.CaughtUp() {
		changes, err := l.plan()
		if err != nil || len(changes) == 0 {
			return nil, err
		}
	}
	if err := l.cfg.Log.ReadIndex(ctx); err != nil {
		return nil, err
	}
	return l.plan()
}

// plan returns the records that have to change.
func (l *leader) plan() (map[string]Record, error) {
	rows, _ := l.cfg.Log.Rows(Table)
	files, err := l.cfg.Files()
	if err != nil {
		return nil, err
	}
	records := make(map[string]Record, len(rows))
	for app := range files.Apps {
		records[app] = Record{}
	}
	for _, row := range rows {
		if records[row.Key], err = decode(row); err != nil {
			delete(records, row.Key)
		}
	}
	changes := map[string]Record{}
	l.unserved = nil
	for app, r := range records {
		_, inFile := files.Apps[app]
		next := r.follow(app, sighting{
			files: files, atRunTime: r.State != Idle && l.cfg.AtRunTime(app),
			unclaimed: l.unclaimed(app, r, inFile), now: l.cfg.Clock.Earliest(),
		})
		if next != r {
			changes[app] = next
		}
		if next.State != Idle && next.State != Removing && !inFile {
			l.unserved = append(l.unserved, app)
		}
	}
	return changes, nil
}

// unclaimed returns sighting.unclaimed.
func (l *leader) unclaimed(app string, r Record, inFile bool) time.Duration {
	if !r.Reserved() || inFile {
		delete(l.absences, app)
		return 0
	}
	a, ok := l.absences[app]
	if !ok || a.reservedMs != r.SinceMs {
		a = absence{r.SinceMs, time.Now()}
		l.absences[app] = a
	}
	return time.Since(a.seen)
}

func (l *leader) commit(ctx context.Context, app string, r Record) error {
	if _, err := l.write(ctx, app, r); err != nil {
		return err
	}
	switch r.State {
	case Retained:
		l.cfg.Logger.Warn("an app is not in the configuration for its account; add it again to get its data back, or remove the data with: innkeeper apps purge APP",
			"app", app, "account", r.Account, "kept_until", r.KeptUntil())
	case Removing:
		l.cfg.Logger.Warn("removing the data of an app whose ID has been unused for 7 days", "app", app, "account", r.Account)
	}
	return nil
}

// advance makes one pass over the removal of an app, and records the result.
func (l *leader) advance(ctx context.Context, app string) {
	r, err := l.read(app)
	if err != nil || r.State != Removing {
		return
	}
	next := r
	if next.Progress = l.pass(ctx, app, r); next.Progress == (Progress{}) {
		next = r.next(Idle, r.Account, 0)
		next.Removals++
		if files, err := l.cfg.Files(); err == nil { // an app that has waited for the ID is recorded before it is served
			next = next.follow(app, sighting{files: files})
		}
	}
	if next == r {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	if _, err := l.write(ctx, app, next); err == nil && next.State != Removing { // after an error, the next pass writes again
		l.ends.Delete(app)
		l.cfg.Logger.Info("the data of a deleted app was removed", "app", app, "account", r.Account, "incarnation", r.Incarnation())
	}
}

// pass runs the steps of a removal in order. It returns where it stopped, or the zero Progress if all of them succeeded.
func (l *leader) pass(ctx context.Context, app string, r Record) Progress {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	removal := Removal{App: app, Incarnation: r.Incarnation(), Fence: func() error {
		if now, err := l.read(app); err != nil || now.State != Removing || now.Removals != r.Removals {
			return errEnded
		}
		return nil
	}}
	steps := slices.Insert(slices.Clone(l.cfg.Stores), 1, Store{Name: "connections and channels", Remove: func(ctx context.Context, _ Removal) (err error) {
		removal.EndMs, err = l.settle(ctx, removal)
		return err
	}})
	for i, step := range steps {
		if err := step.Remove(ctx, removal); err != nil {
			return Progress{Done: i, Total: len(steps), Step: step.Name, Detail: fmt.Sprintf("%.300s", err)}
		}
	}
	return Progress{}
}

// settle returns Removal.EndMs once the app has been inactive for settlePeriod.
func (l *leader) settle(ctx context.Context, r Removal) (int64, error) {
	activity, err := l.cfg.Survey(ctx, r.App)
	if err == nil && activity.Busy != "" {
		err = errors.New(activity.Busy)
	}
	if err != nil {
		l.ends.Delete(r.App)
		return 0, err
	}
	stored, _ := l.ends.LoadOrStore(r.App, end{activity.LatestMs, time.Now()})
	e := stored.(end)
	if time.Since(e.seen) < settlePeriod {
		return 0, errors.New("waiting for the last usage reports")
	}
	return e.clusterMs, nil
}
