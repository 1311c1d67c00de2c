package occupancy

import (
	"strings"
	"time"

	"innkeeper/channel/input"
)

// maxEarlyUsers bounds earlyReturns.users. A user that does not fit is awaited although it is back.
const maxEarlyUsers = 1024

// Suspect is a gateway whose link to the owner has just broken, so it may have crashed. The zero value means that there is none.
type Suspect struct {
	Gateway input.Gateway
	Until   time.Duration // by when its death would be committed
}

// earlyReturns has the arrivals since the link to a gateway broke. A crash resets the clients' sockets, so many of them reconnect
// before the gateway's death is committed.
type earlyReturns struct {
	Suspect
	clients int32
	users   []string
}

func (e *earlyReturns) addUser(clientID string) {
	if e != nil && len(e.users) < maxEarlyUsers {
		e.users = append(e.users, strings.Clone(clientID))
	}
}

// Suspect begins to record the arrivals that are not expected yet.
func (r *Returns) Suspect(s Suspect) {
	if r.early == nil || r.early.Suspect != s {
		r.early = &earlyReturns{Suspect: s}
		r.last = max(r.last, s.Until)
	}
}

// Resolve ends the suspicion of a gateway, after Expect was called for the clients that it has lost. The recorded arrivals count as
// their returns.
func (r *Returns) Resolve(env *Env, gateway input.Gateway) {
	if r == nil || r.early == nil || r.early.Gateway != gateway {
		return
	}
	early := r.early
	r.early = nil
	if early.Until <= env.Since {
		return
	}
	r.Arrived(early.clients)
	for _, clientID := range early.users {
		r.UserArrived(clientID) // its placeholder, if any, is removed when the presence grace ends
	}
}
