package auth

import (
	"encoding/binary"
	"hash/maphash"

	"github.com/cespare/xxhash/v2"

	"innkeeper/transport/errcode"
)

var secretSeed = maphash.MakeSeed()

// secretFingerprint identifies a secret within this process. It is never 0.
func secretFingerprint(secret string) uint32 {
	return max(uint32(maphash.String(secretSeed, secret)), 1)
}

// Lapsed returns why an identity's key no longer admits it, or nil. After a change of the key's secret or its revocation, the holder
// of a token gets 40141, so that its SDK requests a new token.
func (k *Keys) Lapsed(id *Identity) *errcode.Error {
	if id.KeyName == "" {
		return nil
	}
	key, open := k.LookupName(id.KeyName)
	switch {
	case !open:
		refusal := k.Refusal(id.KeyName)
		replaceable := id.Token != nil && k.HasApp(id.App)
		if replaceable && refusal != nil && refusal.Code == errcode.KeyRevoked {
			return revokedWithKey()
		}
		return refusal
	case id.secret == 0 || id.secret == key.secret:
		return nil
	case id.Token != nil:
		return errcode.Errorf(errcode.TokenRevoked, "token revoked: the secret of its key has changed; request a new token")
	}
	return errcode.Errorf(errcode.KeyRevoked, "key revoked: its secret has changed; connect with the new one")
}

// fingerprint identifies what a key allows, so that an outdated identity is found without comparing capabilities. It is never 0.
func (k *Key) fingerprint() uint64 {
	b := []byte{0}
	if k.Passive {
		b[0] = 1
	}
	for _, r := range k.Capability.rules {
		b = binary.AppendUvarint(appendText(b, r.resource), uint64(r.ops))
	}
	return xxhash.Sum64(b) | 1
}

// permit sets what an identity may do: what both its key and its token, if it has one, allow.
func (id *Identity) permit(key *Key) {
	id.Capability, id.Passive, id.permissions = key.Capability, key.Passive, key.permissions
	t := id.Token
	if t == nil {
		return
	}
	if id.Passive = key.Passive || t.Passive; !t.Whole {
		id.Capability = t.Capability.Intersect(key.Capability)
	}
	if a := t.assignment; a != nil { // clients choose channel names, so the name must not be read as a pattern
		id.Capability = Capability{rules: []rule{{resource: a.Channel, literal: true, ops: id.Capability.Ops(a.Channel) &^ (Work | Stats)}}}
	}
}

// Outdated reports whether the permissions of an identity's key have changed since the authentication. It does not allocate.
func (k *Keys) Outdated(id *Identity) bool {
	if id.permissions == 0 {
		return false
	}
	key, ok := k.LookupName(id.KeyName)
	return ok && key.permissions != id.permissions
}

// Refreshed returns an identity with the permissions that its credentials would get now.
func (k *Keys) Refreshed(id Identity) Identity {
	if key, ok := k.LookupName(id.KeyName); ok && k.Outdated(&id) {
		id.permit(&key)
	}
	return id
}

// HasKey reports whether a key of that name exists, even if it is revoked.
func (k *Keys) HasKey(name string) bool {
	_, ok := k.set.Load().find(name)
	return ok
}
