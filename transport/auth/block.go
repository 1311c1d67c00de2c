package auth

import (
	"cmp"
	"slices"

	"innkeeper/transport/errcode"
)

// Block keeps a user out of an app in every dialect. Nodes store it as JSON, so its fields must not be renamed.
type Block struct {
	App       string `json:"app"`
	User      string `json:"id"`
	CreatedMs int64  `json:"created"`
	ExpiresMs int64  `json:"expires,omitempty"` // 0 for never
}

type blocks map[string]map[string]Block // by app and user

var errBlocked = errcode.Errorf(errcode.Forbidden, "the user is blocked; an operator can allow it again with: innkeeper blocks delete")

// ReplaceBlocks replaces all blocks. Call Gateway.CredentialsChanged afterwards, to apply them to open connections.
func (k *Keys) ReplaceBlocks(list []Block) {
	set := blocks{}
	for _, b := range list {
		if set[b.App] == nil {
			set[b.App] = map[string]Block{}
		}
		set[b.App][b.User] = b
	}
	k.blocks.Store(&set)
}

func (k *Keys) blocksOf(app string) map[string]Block {
	if set := k.blocks.Load(); set != nil {
		return (*set)[app]
	}
	return nil
}

func (k *Keys) inEffect(b Block) bool {
	return b.ExpiresMs == 0 || k.Clock.Now().UnixMilli() < b.ExpiresMs
}

// HasBlocks is a quick test that is false if no user of an app is blocked.
func (k *Keys) HasBlocks(app string) bool { return len(k.blocksOf(app)) > 0 }

// Blocked returns the refusal for a blocked user, or nil.
func (k *Keys) Blocked(app, user string) *errcode.Error {
	if b, found := k.blocksOf(app)[user]; found && k.inEffect(b) {
		return errBlocked
	}
	return nil
}

// Blocks lists the blocks of an app that are in effect, ordered by user.
func (k *Keys) Blocks(app string) []Block {
	list := []Block{}
	for _, b := range k.blocksOf(app) {
		if k.inEffect(b) {
			list = append(list, b)
		}
	}
	slices.SortFunc(list, func(a, b Block) int { return cmp.Compare(a.User, b.User) })
	return list
}
