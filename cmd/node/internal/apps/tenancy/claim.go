package tenancy

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// Claim describes an app that a configuration file defines under an ID.
type Claim struct {
	Account string
	// Keys has a fingerprint of each of its keys, in order and separated by spaces.
	Keys string
	// File is the digest of all apps in that file, or "" if it is unknown.
	File string
}

// NewClaim returns the claim of an app. keys include their secrets.
func NewClaim(account string, keys []string) Claim {
	fingerprints := make([]string, len(keys))
	for i, key := range keys {
		sum := sha256.Sum256([]byte(key))
		fingerprints[i] = hex.EncodeToString(sum[:6])
	}
	slices.Sort(fingerprints)
	return Claim{Account: account, Keys: strings.Join(fingerprints, " ")}
}

// replacesKeys reports whether both apps have keys, and share none.
func (c Claim) replacesKeys(recorded string) bool {
	old := strings.Fields(recorded)
	return len(old) > 0 && c.Keys != "" && !slices.ContainsFunc(strings.Fields(c.Keys), func(key string) bool {
		_, found := slices.BinarySearch(old, key)
		return found
	})
}

// Withholds reports whether an app of a file must not be served, because it could find another app's data under its ID.
func (r Record) Withholds(c Claim) bool {
	switch r.State {
	case Configured: // an app that moves to another account keeps a key
		return r.Account != c.Account && c.replacesKeys(r.Keys)
	case Retained:
		return r.Account != c.Account && (r.File == "" || r.File != c.File)
	case Deleted:
		return r.Account != c.Account || r.Unused
	case Removing:
		return true
	}
	return false
}

// Refusal explains why the record withholds an app of an account, and what to do about it. Remedies that keep the data come first.
func (r Record) Refusal(app, account string) string {
	switch r.State {
	case Removing:
		return "the data of the previous app " + app + " is still being removed (" + r.Progress.String() + "); wait until innkeeper apps removals no longer lists it"
	case Deleted:
		return "the ID " + app + " still has the data of a deleted app; use another ID, or run: innkeeper apps purge " + app
	case Configured:
		return "the ID " + app + " has the data of an app of account " + r.Account + "; to move that app to another account, keep one of its keys, and replace that key in a second step. " +
			"To start a new app, first remove the old one from the configuration and run: innkeeper apps purge " + app
	}
	if r.Account == unknownAccount {
		return "the ID " + app + " has restored messages of an app that the restored backup does not record; give them to that app's account with: " +
			"innkeeper apps assign " + app + " " + account + ", or remove them with: innkeeper apps purge " + app
	}
	return "the ID " + app + " still has the data of an app of account " + r.Account + "; use that account, give the data to another one with: " +
		"innkeeper apps assign " + app + " " + account + ", or remove it with: innkeeper apps purge " + app
}
