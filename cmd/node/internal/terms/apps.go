package terms

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

// Keys collects the keys of all apps.
func Keys(apps []config.App) ([]auth.Key, error) {
	var keys []auth.Key
	for _, a := range apps {
		for _, k := range a.Keys {
			app, id, secret, err := auth.ParseKey(k.Key)
			if err != nil {
				return nil, err
			}
			capability, err := auth.ParseCapability(k.Capability)
			if err != nil {
				return nil, fmt.Errorf("key %s.%s: %w", app, id, err)
			}
			keys = append(keys, auth.Key{App: app, ID: id, Secret: secret, Capability: capability, Revocable: k.RevocableTokens, Passive: k.Passive})
		}
	}
	return keys, nil
}

// Accounts are the accounts of apps by their ids.
func Accounts(apps []config.App) map[string]string {
	accounts := map[string]string{}
	for _, a := range apps {
		accounts[a.ID] = cmp.Or(a.Account, authority.DefaultAccount)
	}
	return accounts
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
