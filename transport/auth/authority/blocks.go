package authority

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"innkeeper/cluster/tables"
	"innkeeper/transport/auth"
)

// TableBlocks has one row for each blocked user. Its key is BlockKey, and its value an auth.Block as JSON.
const TableBlocks = "blocked-users"

// BlockKey returns the key of a user's row in TableBlocks.
func BlockKey(app, user string) string {
	digest := sha256.Sum256([]byte(user))
	return fmt.Sprintf("%s %x", app, digest[:16])
}

// ApplyBlocks applies the rows of TableBlocks.
func (a *Authority) ApplyBlocks(rows []tables.Row) {
	list := make([]auth.Block, 0, len(rows))
	for _, row := range rows {
		var b auth.Block
		if err := json.Unmarshal(row.Value, &b); err != nil {
			a.c.Logger.Error("block of a user ignored: its row in the partition log cannot be read", "key", row.Key, "err", err)
			continue
		}
		list = append(list, b)
	}
	a.c.Keys.ReplaceBlocks(list)
}
