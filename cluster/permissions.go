package cluster

import (
	"context"
	"fmt"
)

// Permissions is the part of the partition log that decides what clients may do. The leader sends its version with each grant, and the
// grant counts only when the member has applied that version. A member whose disk or Raft connection is stuck therefore stops serving
// within one lease after a key is revoked, even if it can still reach the leader.
type Permissions interface {
	// Version increases with each change, and is the same on all nodes that have applied the same changes.
	Version() uint64
	// Wait returns when this node has applied a version.
	Wait(ctx context.Context, version uint64) error
}

// permissionsVersion returns the version to send with a grant.
func (e *env) permissionsVersion() uint64 {
	if e.cfg.Permissions == nil {
		return 0
	}
	return e.cfg.Permissions.Version()
}

// awaitPermissions returns when this node has applied the version that came with a grant.
func (e *env) awaitPermissions(ctx context.Context, version uint64) error {
	if e.cfg.Permissions == nil {
		return nil
	}
	err := e.cfg.Permissions.Wait(ctx, version)
	if err == nil {
		return nil
	}
	if e.ctx.Err() == nil {
		e.log.Warn("lease not renewed: this node has not applied the latest changes to apps and keys; check its disk and its connection to the leader")
	}
	return fmt.Errorf("wait for changes to permissions: %w", err)
}
