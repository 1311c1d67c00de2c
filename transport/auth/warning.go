package auth

import (
	"fmt"
	"slices"
	"strings"
)

// Warning is a probable mistake in the code that creates tokens. Only a token or request with a valid signature causes one.
type Warning struct {
	App, KeyName, ClientID string
	Event                  string // constant for each kind of mistake
	Detail                 string // the offending value and the remedy
}

func (k *Keys) warn(key *Key, t *Token, event, detail string) {
	if report := k.Warn.Load(); report != nil {
		(*report)(Warning{App: key.App, KeyName: t.KeyName, ClientID: t.ClientID, Event: event, Detail: detail})
	}
}

var knownClaims = []string{
	claimCapability, claimClientID, claimRevocation, embeddedToken, ClaimPassive,
	claimChannel, claimFence, claimGroup, claimFloor, claimUnserved, claimBlocked,
}

// checkSpelling warns about the claims of a verified JWT that seem to be meant for this server, but have no effect.
// It does not refuse such tokens, because released versions accept them. configured has the claims that an issuer's settings name.
func (k *Keys) checkSpelling(key *Key, t *Token, claims map[string]any, configured ...string) {
	var ignored []string
	for name := range claims {
		isUserClaim := strings.HasPrefix(name, claimUser) || strings.HasPrefix(name, claimRoomUser)
		known := isUserClaim || slices.Contains(knownClaims, name) || slices.Contains(configured, name)
		if !known && looksMisspelled(name, t.Whole) {
			ignored = append(ignored, name)
		}
	}
	if len(ignored) == 0 {
		return
	}
	const maxListed = 3
	slices.Sort(ignored)
	event := "a JWT has unknown claims"
	if t.Whole {
		event += " and no capability, so it has all rights of its key"
	}
	k.warn(key, t, event, fmt.Sprintf("ignored %.60q; the exact names are %s, %s, %s and %s",
		ignored[:min(len(ignored), maxListed)], claimCapability, claimClientID, claimRevocation, ClaimPassive))
}

// checkCapabilityClaim warns if a verified JWT has all rights of its key although it names the claim for a capability.
func (k *Keys) checkCapabilityClaim(key *Key, t *Token, header, claims map[string]any) {
	if !t.Whole {
		return
	}
	const event = "a JWT has no valid capability, so it has all rights of its key"
	_, inHeader := header[claimCapability]
	_, inClaims := claims[claimCapability]
	switch {
	case inHeader:
		k.warn(key, t, event, claimCapability+" is in the header; move it to the payload")
	case inClaims:
		k.warn(key, t, event, claimCapability+" is null; give it a value, or omit it if the token needs all rights")
	}
}

func looksMisspelled(name string, lacksCapability bool) bool {
	name = strings.ToLower(name)
	vendor := strings.TrimLeft(name, "x-_ ")
	ours := strings.HasPrefix(vendor, "ably") || strings.HasPrefix(vendor, "innkeeper")
	meansCapability := lacksCapability && strings.Contains(name, "capabilit")
	return ours || meansCapability
}
