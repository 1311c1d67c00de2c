package authority

import (
	"crypto/sha256"
	"fmt"

	"innkeeper/cluster/tables"
	"innkeeper/transport/auth"
)

// TableBlocks has one row for each blocked user. Its key is BlockKey, and its value an auth.Block as JSON.
const TableBlocks = "blocked-users"

// BlockPrefix begins the keys of an app's rows in TableBlocks.
func BlockPrefix(app string) string { return app + " " }

// BlockKey returns the key of a user's row in TableBlocks.
func BlockKey(app, user string) string {
	digest := sha256.Sum256([]byte(user))
	return fmt.Sprintf("%s%x", BlockPrefix(app), digest[:16])
}

// UpdateBlocks applies changes of TableBlocks.
func (a *Authority) UpdateBlocks(changes tables.Changes) {
	for _, d := range a.blocks.Update(changes, decoder[auth.Block](a.c.Logger, "block of a user ignored: its row in the partition log cannot be read")) {
		if d.New != nil {
			a.c.Keys.SetBlock(*d.New)
		} else {
			a.c.Keys.RemoveBlock(d.Old.App, d.Old.User)
		}
	}
}
