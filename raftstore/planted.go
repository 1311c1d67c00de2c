package raftstore

import (
	"context"

	"innkeeper/raftstore/internal/fsm"
)

// PlantCommand gives this version a command that no release knows, and returns a function that does a Put with it. Only the upgrade
// tests call it, before they open a store.
func PlantCommand() func(context.Context, *Tables, Put) error {
	fsm.SetPlantedLevel(int(LevelNewest))
	return func(ctx context.Context, t *Tables, p Put) error {
		_, err := t.write(ctx, &fsm.TableChange{Put: p, Planted: true})
		return err
	}
}
