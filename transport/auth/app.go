package auth

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"regexp"
	"strings"

	"innkeeper/transport/errcode"
)

// App is an app that was provisioned at run time. Its JSON is what nodes keep of it: fields are added, never renamed.
type App struct {
	ID        string `json:"id"`
	AccountID string `json:"accountId"`
	CreatedMs int64  `json:"created"`
	// Managed says that an operator made it: AccountID is an account that is metered and limited. Those that anybody made
	// have an id for show.
	Managed bool `json:"managed,omitempty"`
	// Extends says that the configuration has the app, and this is what was added to it.
	Extends    bool            `json:"extends,omitempty"`
	Name       string          `json:"name,omitempty"`
	Disabled   bool            `json:"disabled,omitempty"` // nobody gets in
	Deleting   bool            `json:"deleting,omitempty"` // its channels are vacated without a delay
	ModifiedMs int64           `json:"modified,omitempty"`
	Rules      []Rule          `json:"rules,omitempty"`
	Keys       []AppKey        `json:"keys"`
	Namespaces []Namespace     `json:"namespaces"`
	Channels   json.RawMessage `json:"channels,omitempty"` // fixtures, as they were given: an array
	Limits     json.RawMessage `json:"limits,omitempty"`   // as they were given

	Dialects map[string]json.RawMessage `json:"dialects,omitempty"` // the sections of further client protocols, by name
}

// AppKey is a key of a provisioned app.
type AppKey struct {
	ID         string `json:"id"`
	Secret     string `json:"secret"`
	Capability string `json:"capability"` // as it was given
	Revocable  bool   `json:"revocableTokens,omitempty"`
	Passive    bool   `json:"passive,omitempty"`

	Name       string `json:"name,omitempty"`
	Revoked    bool   `json:"revoked,omitempty"` // opens nothing any more
	CreatedMs  int64  `json:"created,omitempty"`
	ModifiedMs int64  `json:"modified,omitempty"`
}

// Namespace sets what differs for the channels whose name begins with "ID:".
type Namespace struct {
	ID              string `json:"id"`
	Persisted       bool   `json:"persisted,omitempty"`
	PersistLast     bool   `json:"persistLast,omitempty"`
	PushEnabled     bool   `json:"pushEnabled,omitempty"`
	MutableMessages bool   `json:"mutableMessages,omitempty"`
	// OccupiedBy and VacatedDelayMs are this server's own; "" and nil mean the general setting.
	OccupiedBy     string `json:"occupiedBy,omitempty"` // subscribers or connections
	VacatedDelayMs *int64 `json:"vacatedDelay,omitempty"`
	// PresenceMembers is how many members a channel has at most; nil means the general setting.
	PresenceMembers *int `json:"presenceMembers,omitempty"`
	// Config, of a namespace that an operator made, is all of it, as whoever knows about namespaces keeps it.
	Config     json.RawMessage `json:"config,omitempty"`
	CreatedMs  int64           `json:"created,omitempty"`
	ModifiedMs int64           `json:"modified,omitempty"`
}

const (
	appKeysMax       = 100
	appNamespacesMax = 500
	defaultText      = `{"*":["*"]}`
)

var namespaceForm = regexp.MustCompile(`^[^:\r\n]{1,256}$`)

// NewApp makes an app from a JSON request: {keys: [{capability?, revocableTokens?}], namespaces: [{id, …}], channels,
// limits}. Ids and secrets are drawn; keys and namespaces keep their order. A capability is JSON text or an object. What
// cannot be is 40000, 40001 or 40003.
func NewApp(request []byte, nowMs int64) (*App, *errcode.Error) {
	var in struct {
		Keys []struct {
			Capability json.RawMessage `json:"capability"`
			Revocable  bool            `json:"revocableTokens"`
		} `json:"keys"`
		Namespaces []Namespace     `json:"namespaces"`
		Channels   json.RawMessage `json:"channels"`
		Limits     json.RawMessage `json:"limits"`
	}
	if len(request) > 0 {
		if err := json.Unmarshal(request, &in); err != nil {
			return nil, errcode.Errorf(errcode.BadBody, "the app cannot be read: %v", err)
		}
	}
	if len(in.Keys) > appKeysMax || len(in.Namespaces) > appNamespacesMax {
		return nil, errcode.Errorf(errcode.BadRequest, "an app has %d keys and %d namespaces at most", appKeysMax, appNamespacesMax)
	}
	app := &App{
		ID: RandomText(9), AccountID: RandomText(9), CreatedMs: nowMs, Keys: []AppKey{}, Namespaces: in.Namespaces,
		Channels: in.Channels, Limits: in.Limits,
	}
	for i, k := range in.Keys {
		text, err := capabilityText(k.Capability)
		if err != nil {
			return nil, errcode.Errorf(errcode.BadParamValue, "keys[%d]: %v", i, err)
		}
		app.Keys = append(app.Keys, AppKey{ID: RandomText(6), Secret: RandomText(24), Capability: text, Revocable: k.Revocable})
	}
	if most, err := app.PresenceMembers(); err != nil {
		return nil, err
	} else if most == nil {
		app.Limits = json.RawMessage(sandboxLimits)
	}
	for i, n := range in.Namespaces {
		switch {
		case !namespaceForm.MatchString(n.ID):
			return nil, errcode.Errorf(errcode.BadParamValue, "namespaces[%d]: %.100q is not a valid id", i, n.ID)
		case n.OccupiedBy != "" && n.OccupiedBy != "subscribers" && n.OccupiedBy != "connections":
			return nil, errcode.Errorf(errcode.BadParamValue, "namespaces[%d]: occupiedBy must be subscribers or connections", i)
		case n.PresenceMembers != nil && (*n.PresenceMembers < 1 || *n.PresenceMembers > 100_000):
			return nil, errcode.Errorf(errcode.BadParamValue, "namespaces[%d]: presenceMembers is %d; it must be from 1 to 100000", i, *n.PresenceMembers)
		case n.VacatedDelayMs != nil && (*n.VacatedDelayMs < 0 || *n.VacatedDelayMs > 1<<40):
			return nil, errcode.Errorf(errcode.BadParamValue, "namespaces[%d]: vacatedDelay must be a number of milliseconds, 0 or more", i)
		}
	}
	return app, nil
}

// ErrNotProvisioned reports that an app does not exist or is defined by the configuration.
var ErrNotProvisioned = errors.New("the app was not provisioned at run time")

// capabilityText is a capability as text, checked.
func capabilityText(given json.RawMessage) (string, error) {
	text := string(given)
	switch {
	case text == "" || text == "null":
		return defaultText, nil
	case text[0] == '"':
		if err := json.Unmarshal(given, &text); err != nil {
			return "", err
		}
	}
	_, err := ParseCapabilityJSON(text)
	return text, err
}

// RandomText encodes n random bytes as letters, digits, - and _. The result begins with a letter or a digit.
func RandomText(n int) string {
	b := make([]byte, n)
	for {
		rand.Read(b)
		if s := base64.RawURLEncoding.EncodeToString(b); !strings.HasPrefix(s, "-") && !strings.HasPrefix(s, "_") {
			return s
		}
	}
}

// Rule is an integration rule of an app, made at run time. Config is the rule as whoever knows about rules keeps it.
type Rule struct {
	ID         string          `json:"id"`
	CreatedMs  int64           `json:"created"`
	ModifiedMs int64           `json:"modified,omitempty"`
	Disabled   bool            `json:"disabled,omitempty"`
	After      uint64          `json:"after"`             // seq after which it begins if it has no cursor
	GapFrom    uint64          `json:"gapFrom,omitempty"` // of a disabled rule, the first event that it has not sent; of an enabled one, see dispatch.Rule
	ResumedMs  int64           `json:"resumed,omitempty"` // see dispatch.Rule.Resumed
	Config     json.RawMessage `json:"config"`
}

// Account is whose the app is, "" when it is nobody's in particular.
func (a *App) Account() string {
	if a.Managed {
		return a.AccountID
	}
	return ""
}
