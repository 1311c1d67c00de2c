package tenancy

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/tables"
	"innkeeper/transport/control"
)

const (
	// admitTimeout bounds how long the creation of an app waits for the removal of its predecessor. It is below the timeout of the CLI.
	admitTimeout = 10 * time.Second
	admitPoll    = 100 * time.Millisecond
)

// Activity is what the members report about an app that is being removed.
type Activity struct {
	// Busy describes what is still in use, such as the channels on some node. It is empty if nothing is.
	Busy string
	// LatestMs is the latest time on the members' clocks.
	LatestMs int64
}

// Config holds the dependencies of a Service.
type Config struct {
	Log     tables.Log
	Records *Records
	// Stores is the registry. The first one must be the app's definition, whose removal disconnects the clients. The others are removed when
	// Survey finds no more activity.
	Stores []Store
	Survey func(ctx context.Context, app string) (Activity, error)

	// Files returns the apps of configuration files. FilesVersion changes whenever they may have.
	Files        func() (Files, error)
	FilesVersion func() uint64
	// Served returns an error if any node may be serving an app from a configuration file.
	Served func(ctx context.Context, app string) error
	// AtRunTime reports whether the partition log has an app that was created through an API.
	AtRunTime func(app string) bool

	Leads func() bool
	// CaughtUp reports whether this node leads and has applied the entries of earlier leaders.
	CaughtUp func() bool
	// Spread returns when all nodes have applied a version of a table.
	Spread func(ctx context.Context, table string, version uint64) error
	Clock  *clock.Clock // nil: the local clock
	Logger *slog.Logger
}

// Service is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service. No removal proceeds unless the leader calls Run.
func New(cfg Config) *Service { return &Service{cfg} }

// read returns a record from this node's copy of the partition log, which may be ahead of Config.Records.
func (s *Service) read(app string) (Record, error) {
	row, ok := s.cfg.Log.Row(Table, app)
	if !ok {
		return Record{}, nil
	}
	return decode(row)
}

// write replaces the row from which r was derived. It returns tables.ErrExists if that row has changed.
func (s *Service) write(ctx context.Context, app string, r Record) (version uint64, err error) {
	value, _ := json.Marshal(r) // plain data
	return s.cfg.Log.Swap(ctx, tables.Put{Table: Table, Key: app, Value: value}, r.version, false)
}

// Begin commits the removal of an app and all its data, which the leader then carries out. It calls confirm after it has read the app's
// record, and fails if that record changes before the commit. So it cannot remove a later incarnation than confirm has seen.
func (s *Service) Begin(ctx context.Context, app string, confirm func() (account string, err error)) error {
	if err := s.cfg.Log.ReadIndex(ctx); err != nil {
		return err
	}
	r, err := s.read(app)
	if err != nil || r.State == Removing {
		return err
	}
	account, err := confirm()
	if err != nil {
		return err
	}
	if err := s.cfg.Served(ctx, app); err != nil {
		return err
	}
	version, err := s.write(ctx, app, r.next(Removing, account, s.cfg.Clock.Now().UnixMilli()))
	if errors.Is(err, tables.ErrExists) {
		return control.Conflict("app %q was changed concurrently; review it and try again", app)
	}
	if err != nil {
		return err
	}
	return s.cfg.Spread(ctx, Table, version)
}

// Admit returns nil if an account may create an app with an ID. It begins a postponed removal, and waits briefly for one that is in progress.
func (s *Service) Admit(ctx context.Context, app, account string) error {
	if err := s.cfg.Log.ReadIndex(ctx); err != nil {
		return err
	}
	for deadline := time.Now().Add(admitTimeout); ; {
		r, err := s.read(app)
		switch {
		case err != nil || r.State == Idle || (r.State == Configured || r.State == Retained) && r.Account == account:
			return err
		case r.State == Deleted && s.cfg.AtRunTime(app):
			return control.Conflict("app %q exists", app)
		case r.State == Configured || r.State == Retained || time.Now().After(deadline):
			return control.Conflict("%s", r.Refusal(app, account))
		case r.State == Deleted:
			if err := s.resume(ctx, app, r); err != nil {
				return err
			}
		}
		if !sleep.For(ctx, admitPoll) {
			return ctx.Err()
		}
	}
}

// resume begins the removal of an app in the state Deleted. Another node may do so concurrently.
func (s *Service) resume(ctx context.Context, app string, r Record) error {
	if err := s.cfg.Served(ctx, app); err != nil {
		return err
	}
	_, err := s.write(ctx, app, r.next(Removing, r.Account, s.cfg.Clock.Now().UnixMilli()))
	if errors.Is(err, tables.ErrExists) {
		return nil
	}
	return err
}

// Assign gives the kept data of an ID to an account, whose app with that ID is then served.
func (s *Service) Assign(ctx context.Context, app, account string) error {
	if err := s.cfg.Log.ReadIndex(ctx); err != nil {
		return err
	}
	r, err := s.read(app)
	switch {
	case err != nil:
		return err
	case r.State == Removing:
		return control.Conflict("%s", r.Refusal(app, account))
	case r.State == Configured && r.Account == account: // an earlier attempt has succeeded
		return nil
	case !r.Reserved():
		return control.Conflict("the ID %.80q has no kept data; innkeeper apps removals lists the IDs that do", app)
	}
	version, err := s.write(ctx, app, r.next(Retained, account, s.cfg.Clock.Now().UnixMilli()))
	if errors.Is(err, tables.ErrExists) {
		return control.Conflict("app %q was changed concurrently; review it and try again", app)
	}
	if err != nil {
		return err
	}
	return s.cfg.Spread(ctx, Table, version)
}

// Reservation is an app ID that has data but no app, as the control API shows it.
type Reservation struct {
	App         string    `json:"app"`
	Account     string    `json:"accountId"`
	Incarnation int       `json:"incarnation"`
	State       State     `json:"state"`
	Since       time.Time `json:"since"`
	KeptUntil   time.Time `json:"keptUntil,omitzero"`
	Progress    Progress  `json:"progress,omitzero"`
}

// Reservations lists the apps whose data is retained or is being removed, ordered by ID.
func (s *Service) Reservations(ctx context.Context) ([]Reservation, error) {
	if err := s.cfg.Log.ReadIndex(ctx); err != nil {
		return nil, err
	}
	list := []Reservation{}
	for _, app := range s.maybeReserved() {
		r, err := s.read(app)
		if err != nil {
			return nil, err
		}
		if !r.Reserved() {
			continue
		}
		one := Reservation{App: app, Account: r.Account, Incarnation: r.Incarnation(), State: r.State, Since: time.UnixMilli(r.SinceMs).UTC(), Progress: r.Progress}
		if r.State != Removing {
			one.KeptUntil = r.KeptUntil()
		}
		list = append(list, one)
	}
	return list, nil
}

// maybeReserved returns, in order, the IDs that Config.Records has as reserved and those whose rows it has yet to apply.
func (s *Service) maybeReserved() []string {
	version := s.cfg.Records.version.Load()
	apps := s.cfg.Records.Reserved()
	changes, known := s.cfg.Log.ChangesAfter(Table, version)
	if !known {
		changes.Written, _ = s.cfg.Log.Rows(Table)
	}
	apps = slices.AppendSeq(apps, changes.Keys)
	slices.Sort(apps)
	return slices.Compact(apps)
}
