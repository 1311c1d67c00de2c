package apps

import (
	"context"
	"fmt"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cmd/node/internal/apps/tenancy"
)

const (
	ownersPoll = 50 * time.Millisecond
	// disputedWait limits the wait while the files of the nodes differ, because the leader's may lack the app.
	disputedWait = 2 * time.Second
)

// Owners compares the apps of the configuration with their records in the partition log.
type Owners struct{ Catalog *Catalog }

// Await waits until the leader has recorded the account of each app. Nodes serve an app shortly before that, and a backup from that time
// would not say who owns its messages.
func (o Owners) Await(ctx context.Context) error {
	for began := time.Now(); ; {
		files, err := o.Catalog.Files()
		app := o.unrecorded(files)
		if err != nil || app == "" {
			return err
		}
		if !files.Agreed && time.Since(began) >= disputedWait {
			return fmt.Errorf("the leader has not recorded the account of app %q; give all nodes the same apps with: innkeeper config apply", app)
		}
		if !sleep.For(ctx, ownersPoll) {
			return fmt.Errorf("the leader has not recorded the account of app %q in time; take another backup", app)
		}
	}
}

// unrecorded returns an app whose record the leader has yet to write, or "".
func (o Owners) unrecorded(files tenancy.Files) string {
	for app, claim := range files.Apps {
		if r := o.Catalog.Incarnations.Of(app); r.State == tenancy.Idle || r.State == tenancy.Configured && r.Account != claim.Account {
			return app
		}
	}
	return ""
}
