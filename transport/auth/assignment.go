package auth

import (
	"encoding/json"
	"strconv"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"innkeeper/transport/errcode"
)

// The claims of the token of a worker's assignment.
const (
	claimChannel = "x-innkeeper-channel"
	claimFence   = "x-innkeeper-fencing-token"
)

// assignmentLifetime is only formal: the token ends with its assignment.
const assignmentLifetime = 10 * 365 * 24 * time.Hour

// AssignmentToken signs the token of an assignment. It is passive, and allows what the key allows on that one channel.
func AssignmentToken(key *Key, channel string, fence uint64, now time.Time) string {
	return signJWT(key, jwt.MapClaims{
		"iat": now.Unix(), "exp": now.Add(assignmentLifetime).Unix(), claimClientID: Wildcard, claimChannel: channel, claimFence: fence,
	})
}

// readAssignment reads the claims of AssignmentToken, if the JWT has them.
func (t *Token) readAssignment(claims jwt.MapClaims) (why string) {
	if claims[claimFence] == nil {
		return ""
	}
	number, _ := claims[claimFence].(json.Number)
	t.fence, _ = strconv.ParseUint(string(number), 10, 64)
	if t.channel, _ = claims[claimChannel].(string); t.fence == 0 || t.channel == "" {
		return "the claim " + claimFence + " must be a positive integer, together with the claim " + claimChannel
	}
	t.Passive = true
	return ""
}

// Fence returns the fencing token of the assignment that the identity acts for, or 0.
func (i *Identity) Fence() uint64 {
	if i.Token == nil {
		return 0
	}
	return i.Token.fence
}

// checkAssignment refuses the token of an assignment that has ended.
func (k *Keys) checkAssignment(app string, t *Token) *errcode.Error {
	if ended := k.AssignmentEnded.Load(); t.fence != 0 && ended != nil && (*ended)(app, t.fence) {
		return errcode.New(errcode.AssignmentEnded)
	}
	return nil
}

// AllowsPrefix reports whether op is allowed on every ordinary channel whose name begins with prefix.
func (c Capability) AllowsPrefix(prefix string, op OpSet) bool {
	var s OpSet
	for i := range c.rules {
		r := &c.rules[i]
		if !r.literal && (r.kind == "" || r.kind == "*") && r.segments[len(r.segments)-1] == "*" && matchSegments(r.segments, prefix+"\n") {
			s |= r.ops
		}
	}
	return s.Has(op)
}
