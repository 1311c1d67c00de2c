package api

import (
	"context"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

// maxBlocks is how many users of one app can be blocked. Every node keeps them in memory.
const maxBlocks = 10_000

func (b blockOps) list(r *control.Request, app *definition.App) (any, error) {
	return control.Page(r, b.c.Blocks(app.ID), func(block auth.Block) string { return block.User })
}

// set returns when all nodes have closed the user's connections.
func (b blockOps) set(r *control.Request, app *definition.App) (any, error) {
	var in struct {
		Duration string `json:"duration"`
	}
	if r.ContentLength != 0 {
		if err := r.Decode(&in); err != nil {
			return nil, err
		}
	}
	block, err := newBlock(app.ID, r.Path("user"), in.Duration, b.c.Clock.Now())
	if err != nil {
		return nil, err
	}
	key := authority.BlockKey(block.App, block.User)
	if _, replaces := b.c.Log.Row(authority.TableBlocks, key); !replaces && len(b.c.Blocks(block.App)) >= maxBlocks {
		return nil, control.Conflict("the app has %d blocked users, which is the maximum; delete some blocks, or give them a duration", maxBlocks)
	}
	if err := b.c.Features.Require(r.Context(), protocol.BlockedUsers); err != nil {
		return nil, err
	}
	return block, b.putRow(r.Context(), authority.TableBlocks, key, block, block.ExpiresMs)
}

func newBlock(app, user, duration string, now time.Time) (auth.Block, error) {
	block := auth.Block{App: app, User: user, CreatedMs: now.UnixMilli()}
	if user == auth.Wildcard || auth.CheckClientID(user) != nil {
		return block, invalidField("user", "%.60q is not a user ID; it must be UTF-8 text of at most 1024 bytes, and not *", user)
	}
	if duration == "" {
		return block, nil
	}
	d, err := time.ParseDuration(duration)
	if err != nil || d < time.Second {
		return block, invalidField("duration", "%.60q is not valid; it must be 1s or more, such as 30m or 24h, or left out for a permanent block", duration)
	}
	block.ExpiresMs = block.CreatedMs + d.Milliseconds()
	return block, nil
}

func (b blockOps) remove(r *control.Request, app *definition.App) (any, error) {
	if err := b.c.Log.ReadIndex(r.Context()); err != nil {
		return nil, err
	}
	key := authority.BlockKey(app.ID, r.Path("user"))
	if _, found := b.c.Log.Row(authority.TableBlocks, key); !found {
		return nil, control.NotFound("block", r.Path("user"))
	}
	return control.NoContent, b.deleteRow(r.Context(), authority.TableBlocks, key)
}

// removeAll removes the blocks of a deleted app, so that they do not apply to a new app with its ID.
func (b blockOps) removeAll(ctx context.Context, app string) error {
	for _, block := range b.c.Blocks(app) {
		if _, err := b.c.Log.Delete(ctx, authority.TableBlocks, authority.BlockKey(app, block.User)); err != nil {
			return err
		}
	}
	return nil
}
