package terms

import (
	"encoding/json"
	"errors"
	"fmt"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth"
)

// CheckKeys returns the first error in the keys of apps, which a program may have built without validation.
func CheckKeys(apps []config.App) error {
	for _, a := range apps {
		for _, k := range a.Keys {
			app, id, _, err := auth.ParseKey(k.Key)
			if err != nil {
				return err
			}
			if app != a.ID {
				return fmt.Errorf("key %s.%s is listed under the app %q; move it to its own app", app, id, a.ID)
			}
			if _, err := auth.ParseCapability(k.Capability); err != nil {
				return fmt.Errorf("key %s.%s: %w", app, id, err)
			}
		}
	}
	return nil
}

// Applied reads the apps that were applied to the whole cluster.
func Applied(text json.RawMessage) ([]config.App, error) {
	var records []any
	if err := json.Unmarshal(text, &records); err != nil {
		return nil, err
	}
	apps, problems := config.DecodeApps(records)
	if len(problems) > 0 {
		return nil, errors.New(problems[0].String())
	}
	return apps, nil
}
