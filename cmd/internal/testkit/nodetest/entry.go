package nodetest

import (
	"cmp"
	"maps"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// Entry is one way into an app: a dialect and one of its transports or APIs.
type Entry struct {
	Name string
	// Open connects a client, and subscribes it to Innkeeper channels. The client is a member of those that start with "presence:". The
	// entries of APIs do nothing until the session publishes.
	Open func(a *App, who User, channels ...string) (*Session, error)
}

// Entries lists every way into an app.
var Entries = []Entry{
	{"ably/websocket", ablyRealtime(false)},
	{"ably/comet", ablyRealtime(true)},
	{"ably/sse", ablyEvents},
	{"ably/rest", ablyREST},

	{"centrifugo/websocket", centrifugoClient("websocket")},
	{"centrifugo/sse", centrifugoClient("sse")},
	{"centrifugo/http_stream", centrifugoClient("http_stream")},
	{"centrifugo/uni_websocket", centrifugoClient("uni_websocket")},
	{"centrifugo/uni_sse", centrifugoClient("uni_sse")},
	{"centrifugo/uni_http_stream", centrifugoClient("uni_http_stream")},
	{"centrifugo/http_api", centrifugoHTTP},
	{"centrifugo/grpc_api", centrifugoGRPC},

	{"pusher/websocket", pusherClient(false)},
	{"pusher/websocket with sign-in", pusherClient(true)},
	{"pusher/http_api", pusherHTTP},
}

// Open opens the entry with a name, such as "pusher/websocket". See Entry.Open.
func (a *App) Open(name string, who User, channels ...string) (*Session, error) {
	for _, e := range Entries {
		if e.Name == name {
			return e.Open(a, who, channels...)
		}
	}
	panic("no entry " + name)
}

// MustOpen is Open for a client that must be accepted.
func (a *App) MustOpen(name string, who User, channels ...string) *Session {
	a.T.Helper()
	s, err := a.Open(name, who, channels...)
	a.Must(err)
	return s
}

// User is what a client's credentials say.
type User struct {
	ID, Info string
	TTL      time.Duration  // of its token; 0 selects half an hour
	Claims   map[string]any // further ones
	Silent   bool           // the client does not answer pings
	Passive  bool           // its token or signature marks it as passive
	WithKey  bool           // an Ably client uses the API key instead of a token
}

// Ann is a user for tests that need only one.
var Ann = User{ID: "ann"}

func (u User) token(keyID, secret string, claims jwt.MapClaims) string {
	claims["iat"], claims["exp"] = time.Now().Unix(), time.Now().Add(cmp.Or(u.TTL, 30*time.Minute)).Unix()
	if maps.Copy(claims, u.Claims); u.Passive {
		claims["x-innkeeper-passive"] = true
	}
	t := jwt.NewWithClaims(jwt.SigningMethodHS256, claims)
	if keyID != "" {
		t.Header["kid"] = keyID
	}
	text, _ := t.SignedString([]byte(secret))
	return text
}
