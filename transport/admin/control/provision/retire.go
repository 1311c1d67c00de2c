package provision

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch"
)

const (
	// retireTimeout bounds how long deleting an app waits for its last events. It is below the timeout of the CLI.
	retireTimeout = 10 * time.Second
	retirePoll    = 100 * time.Millisecond
)

// deliveringRules lists the IDs of an app's enabled rules, including those that its dialect settings generate, by where their events wait:
// in the partition log, or on the owners of channels.
func (s *Service) deliveringRules(app *auth.App) (inLog, onOwners []string) {
	add := func(id, source string) {
		if dispatch.IsTap(source) {
			onOwners = append(onOwners, id)
		} else if !dispatch.OnEveryNode(source) {
			inLog = append(inLog, id)
		}
	}
	for _, rule := range app.Rules {
		var config struct{ Source string }
		if !rule.Disabled && json.Unmarshal(rule.Config, &config) == nil {
			add(rule.ID, config.Source)
		}
	}
	for _, rule := range s.dialectRules(app) {
		id, _ := rule["id"].(string)
		source, _ := rule["source"].(string)
		add(id, source)
	}
	return inLog, onOwners
}

// needsRetiring reports whether the deletion of an app must wait for its rules.
func (s *Service) needsRetiring(app *auth.App) bool {
	inLog, onOwners := s.deliveringRules(app)
	return s.c.Occupied != nil && len(inLog)+len(onOwners) > 0
}

// retire prepares the deletion of an app: it disconnects the clients, has the channels vacated and closed immediately, and waits until the rules
// have delivered those events or retireTimeout has passed. If the request is interrupted, the app remains disabled.
func (s *Service) retire(ctx context.Context, id string) error {
	// Two changes, so that every owner has dropped the vacate delay before the first client leaves.
	if _, err := s.change(ctx, id, func(_ *App, app *auth.App) error { app.Deleting = true; return nil }); err != nil {
		return err
	}
	app, err := s.change(ctx, id, func(_ *App, app *auth.App) error { app.Disabled = true; return nil })
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, retireTimeout)
	defer cancel()
	poll := time.NewTicker(retirePoll)
	defer poll.Stop()
	inLog, onOwners := s.deliveringRules(&app)
	var last uint64 // no event of the app follows it
	for vacant := false; ; {
		// The last presence leave is not in the log, and may follow the last vacated. The owners are therefore asked one poll later.
		if vacant && len(onOwners) > 0 && (s.c.Undelivered == nil || !s.c.Undelivered(waiting, id)) {
			onOwners = nil
		}
		if !vacant && !s.c.Occupied(id) {
			vacant, last = true, s.c.Log.LastSeq()
		}
		inLog = slices.DeleteFunc(inLog, func(rule string) bool {
			_, done, _ := s.c.Log.RuleProgress(id, rule)
			return vacant && done >= last
		})
		if len(inLog)+len(onOwners) == 0 {
			return nil
		}
		select {
		case <-poll.C:
		case <-waiting.Done():
			if ctx.Err() == nil {
				s.c.Logger.Warn("app is deleted before its rules have delivered their last events", "app", id, "rules", append(inLog, onOwners...), "waited", retireTimeout)
			}
			return ctx.Err()
		}
	}
}
