package provision

import (
	"bytes"
	"context"
	"slices"
	"time"

	"innkeeper/transport/auth"
)

const (
	// retireTimeout bounds how long deleting an app waits for its last state events. It is below the timeout of the CLI.
	retireTimeout = 10 * time.Second
	retirePoll    = 100 * time.Millisecond
)

// stateRules lists the ids of an app's enabled rules that deliver state events or member events.
func stateRules(app *auth.App) (ids []string) {
	for _, rule := range app.Rules {
		if !rule.Disabled && (bytes.Contains(rule.Config, []byte(`"channel.state"`)) || bytes.Contains(rule.Config, []byte(`"channel.members"`))) {
			ids = append(ids, rule.ID)
		}
	}
	return ids
}

// retire prepares the deletion of an app: it disconnects the clients, has the channels vacated at once, and waits until the rules have
// delivered those events or retireTimeout has passed. If the request is interrupted, the app remains disabled.
func (s *Service) retire(ctx context.Context, id string) error {
	// Two changes, so that every owner has dropped the vacate delay before the first client leaves.
	if _, err := s.change(ctx, id, func(_ *App, app *auth.App) error { app.Deleting = true; return nil }); err != nil {
		return err
	}
	app, err := s.change(ctx, id, func(_ *App, app *auth.App) error { app.Disabled = true; return nil })
	if err != nil {
		return err
	}
	timeout, poll := time.NewTimer(retireTimeout), time.NewTicker(retirePoll)
	defer timeout.Stop()
	defer poll.Stop()
	var last uint64 // no event of the app follows it
	for vacant := false; ; {
		if !vacant && !s.c.Occupied(id) {
			vacant, last = true, s.c.Log.LastSeq()
		}
		behind := slices.DeleteFunc(stateRules(&app), func(rule string) bool {
			_, done, _ := s.c.Log.RuleProgress(id, rule)
			return vacant && done >= last
		})
		if len(behind) == 0 {
			return nil
		}
		select {
		case <-poll.C:
		case <-timeout.C:
			s.c.Logger.Warn("app is deleted before its rules have delivered the last state events", "app", id, "rules", behind, "waited", retireTimeout)
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
