package debugconsole

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/bits"
	"net/http"
	"slices"
	"strings"

	"innkeeper/transport/auth"
	"innkeeper/transport/control"
)

// issueToken answers with a client token for one channel, so that the dashboard needs no API key. It expires after the default hour.
func (c Config) issueToken(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	app, channel := q.Get("app"), q.Get("channel")
	keys := c.Keys.OfApp(app)
	if len(keys) == 0 || channel == "" {
		message := fmt.Sprintf("app %.100q has no enabled API key for channel %.100q; check both names, or create a key", app, channel)
		control.Refuse(w, &control.Error{Status: http.StatusBadRequest, Message: message})
		return
	}
	if isPattern(channel) {
		message := fmt.Sprintf("a token for channel %.100q would also open other channels, because * is a wildcard in capabilities; use an API key", channel)
		control.Refuse(w, &control.Error{Status: http.StatusBadRequest, Message: message})
		return
	}
	// Among the keys that allow the most, one that is not passive makes "Try it" occupy the channel.
	rank := func(k auth.Key) int {
		allowed := 2 * bits.OnesCount(uint(k.Capability.Ops(channel)&(auth.Subscribe|auth.Publish|auth.Presence|auth.History)))
		if k.Passive {
			return allowed - 1
		}
		return allowed
	}
	key := slices.MaxFunc(keys, func(a, b auth.Key) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.ID, a.ID)) })
	capability, _ := json.Marshal(map[string][]string{channel: {"subscribe", "publish", "presence", "history"}}) // plain data
	request := &auth.TokenRequest{Capability: string(capability), ClientID: q.Get("client_id")}
	token, err := c.Keys.Issue(key.Name(), request, &auth.Identity{KeyName: key.Name()}, c.Keys.Clock.Now())
	if err != nil { // status 401 is reserved for the caller's own credentials
		message := fmt.Sprintf("no key of app %q can issue a token for channel %.100q: %s", app, channel, err.Message)
		control.Refuse(w, &control.Error{Status: http.StatusBadRequest, Message: message})
		return
	}
	control.Reply(w, http.StatusOK, token)
}

// isPattern reports whether a capability would read a channel's name as a pattern.
func isPattern(channel string) bool {
	qualifier, name := "", channel
	if rest, qualified := strings.CutPrefix(channel, "["); qualified {
		qualifier, name, _ = strings.Cut(rest, "]")
	}
	return qualifier == "*" || slices.Contains(strings.Split(name, ":"), "*")
}
