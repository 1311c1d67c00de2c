//go:build planted

package raftstore

import "context"

// With the build tag planted this version has a command that no release knows, for tests of upgrades (scripts/chaos upgrade).
func init() { sinceLevel[cmdPlanted] = LevelNewest }

// PutPlanted is Put by the planted command.
func (t *Tables) PutPlanted(ctx context.Context, p Put) error {
	_, err := t.write(ctx, &tableChange{Put: p, as: cmdPlanted})
	return err
}
