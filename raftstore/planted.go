//go:build planted

package raftstore

import (
	"context"

	"innkeeper/raftstore/internal/fsm"
)

// With the build tag planted this version has a command that no release knows, for tests of upgrades (scripts/chaos upgrade).
func init() { fsm.SetPlantedLevel(int(LevelNewest)) }

// PutPlanted is Put by the planted command.
func (t *Tables) PutPlanted(ctx context.Context, p Put) error {
	_, err := t.write(ctx, &fsm.TableChange{Put: p, Planted: true})
	return err
}
