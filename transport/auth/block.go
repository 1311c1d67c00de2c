package auth

import (
	"cmp"
	"slices"
	"sync"

	"innkeeper/transport/errcode"
)

// Block keeps a user out of an app in every dialect. Nodes store it as JSON, so its fields must not be renamed.
type Block struct {
	App       string `json:"app"`
	User      string `json:"id"`
	CreatedMs int64  `json:"created"`
	ExpiresMs int64  `json:"expires,omitempty"` // 0 for never
}

// appBlocks holds the blocks of one app.
type appBlocks struct {
	mu     sync.RWMutex
	byUser map[string]Block
}

var errBlocked = errcode.Errorf(errcode.Forbidden, "the user is blocked; an operator can allow it again with: innkeeper blocks delete")

// SetBlock adds or replaces the block of a user. Call Gateway.AppCredentialsChanged afterwards, to apply it to open connections. Calls of
// SetBlock and RemoveBlock must not overlap.
func (k *Keys) SetBlock(b Block) {
	found, _ := k.blocks.LoadOrStore(b.App, &appBlocks{byUser: map[string]Block{}})
	blocks := found.(*appBlocks)
	blocks.mu.Lock()
	defer blocks.mu.Unlock()
	blocks.byUser[b.User] = b
}

// RemoveBlock removes the block of a user.
func (k *Keys) RemoveBlock(app, user string) {
	if blocks := k.blocksOf(app); blocks != nil {
		blocks.mu.Lock()
		defer blocks.mu.Unlock()
		if delete(blocks.byUser, user); len(blocks.byUser) == 0 {
			k.blocks.Delete(app)
		}
	}
}

// blocksOf returns nil for an app without blocks.
func (k *Keys) blocksOf(app string) *appBlocks {
	found, _ := k.blocks.Load(app)
	blocks, _ := found.(*appBlocks)
	return blocks
}

func (k *Keys) inEffect(b Block) bool {
	return b.ExpiresMs == 0 || k.Clock.Now().UnixMilli() < b.ExpiresMs
}

// HasBlocks is a quick test that is false if no user of an app is blocked.
func (k *Keys) HasBlocks(app string) bool { return k.blocksOf(app) != nil }

// Blocked returns the refusal for a blocked user, or nil.
func (k *Keys) Blocked(app, user string) *errcode.Error {
	blocks := k.blocksOf(app)
	if blocks == nil {
		return nil
	}
	blocks.mu.RLock()
	defer blocks.mu.RUnlock()
	if b, found := blocks.byUser[user]; found && k.inEffect(b) {
		return errBlocked
	}
	return nil
}

// Blocks lists the blocks of an app that are in effect, ordered by user.
func (k *Keys) Blocks(app string) []Block {
	list := []Block{}
	blocks := k.blocksOf(app)
	if blocks == nil {
		return list
	}
	blocks.mu.RLock()
	defer blocks.mu.RUnlock()
	for _, b := range blocks.byUser {
		if k.inEffect(b) {
			list = append(list, b)
		}
	}
	slices.SortFunc(list, func(a, b Block) int { return cmp.Compare(a.User, b.User) })
	return list
}
