// Package pusherclient is a frame-level Pusher client and backend for tests. It shares no code with the dialect, and is as strict as
// the strictest official library.
package pusherclient

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/coder/websocket"
)

// App holds an app's credentials and the address of one node.
type App struct {
	ID, Key, Secret string
	URL             string       // such as http://127.0.0.1:8080
	HTTP            *http.Client // nil for the default client
}

// Sign returns the signature of a text.
func (a App) Sign(text string) string {
	mac := hmac.New(sha256.New, []byte(a.Secret))
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil))
}

// Event is one message from the server.
type Event struct {
	Name, Channel string
	Data          string // for pusher:error, the message
	UserID        string
	Code          int // of pusher:error; 0 for null
}

// Client is one connection. Next must not be called concurrently.
type Client struct {
	*websocket.Conn
	SocketID string
	app      App
}

// Dial opens a WebSocket without waiting for the first message. query is such as "protocol=7".
func (a App) Dial(ctx context.Context, query string, subprotocols ...string) (*Client, error) {
	conn, _, err := websocket.Dial(ctx, a.URL+"/app/"+a.Key+"?"+query, &websocket.DialOptions{HTTPClient: a.HTTP, Subprotocols: subprotocols})
	if err != nil {
		return nil, err
	}
	conn.SetReadLimit(64 << 20)
	return &Client{Conn: conn, app: a}, nil
}

// Connect opens a connection and waits until it is established.
func (a App) Connect(ctx context.Context) (*Client, error) {
	c, err := a.Dial(ctx, "protocol=7&client=test")
	if err != nil {
		return nil, err
	}
	if err := c.Established(ctx); err != nil {
		c.CloseNow()
		return nil, err
	}
	return c, nil
}

var socketIDForm = regexp.MustCompile(`^\d+\.\d+$`)

// Established reads the first message and sets SocketID.
func (c *Client) Established(ctx context.Context) error {
	e, err := c.Next(ctx)
	if err != nil {
		return err
	}
	var data struct {
		SocketID        string `json:"socket_id"`
		ActivityTimeout int    `json:"activity_timeout"`
	}
	err = json.Unmarshal([]byte(e.Data), &data)
	if err != nil || e.Name != "pusher:connection_established" || !socketIDForm.MatchString(data.SocketID) || data.ActivityTimeout < 1 {
		return fmt.Errorf("the connection was not established: %+v", e)
	}
	c.SocketID = data.SocketID
	return nil
}

// Next returns the next message. After a close frame, websocket.CloseStatus returns the code of the error.
func (c *Client) Next(ctx context.Context) (Event, error) {
	kind, b, err := c.Read(ctx)
	if err != nil {
		return Event{}, err
	}
	if kind != websocket.MessageText {
		return Event{}, fmt.Errorf("binary frame %q", b)
	}
	return ParseEvent(b)
}

// ParseEvent decodes one frame. It requires data to be a string, and an object with a message in pusher:error.
func ParseEvent(b []byte) (Event, error) {
	var frame struct {
		Event, Channel string
		Data           json.RawMessage
		UserID         string `json:"user_id"`
	}
	if err := json.Unmarshal(b, &frame); err != nil {
		return Event{}, fmt.Errorf("frame %.200q: %w", b, err)
	}
	e := Event{Name: frame.Event, Channel: frame.Channel, UserID: frame.UserID}
	if e.Name == "pusher:error" {
		var data struct {
			Message string
			Code    int
		}
		if err := json.Unmarshal(frame.Data, &data); err != nil || data.Message == "" {
			return e, fmt.Errorf("frame %.200q: data is not an object with a message", b)
		}
		e.Data, e.Code = data.Message, data.Code
	} else if !strings.HasPrefix(string(frame.Data), `"`) || json.Unmarshal(frame.Data, &e.Data) != nil {
		return e, fmt.Errorf("frame %.200q: data is not a string", b)
	}
	return e, nil
}

// Send sends a message. An empty channel and nil data are left out.
func (c *Client) Send(ctx context.Context, event, channel string, data any) error {
	b, err := json.Marshal(struct {
		Event   string `json:"event"`
		Channel string `json:"channel,omitempty"`
		Data    any    `json:"data,omitempty"`
	}{event, channel, data})
	if err != nil {
		return err
	}
	return c.Write(ctx, websocket.MessageText, b)
}

// Subscribe requests a subscription, signed if the channel needs that. channelData may be empty.
func (c *Client) Subscribe(ctx context.Context, channel, channelData string) error {
	data, text := map[string]string{"channel": channel}, c.SocketID+":"+channel
	if channelData != "" {
		data["channel_data"], text = channelData, text+":"+channelData
	}
	if strings.HasPrefix(channel, "private-") || strings.HasPrefix(channel, "presence-") {
		data["auth"] = c.app.Key + ":" + c.app.Sign(text)
	}
	return c.Send(ctx, "pusher:subscribe", "", data)
}

// Unsubscribe ends a subscription.
func (c *Client) Unsubscribe(ctx context.Context, channel string) error {
	return c.Send(ctx, "pusher:unsubscribe", "", map[string]string{"channel": channel})
}

// SignIn requests a sign-in.
func (c *Client) SignIn(ctx context.Context, userData string) error {
	return c.Send(ctx, "pusher:signin", "", map[string]string{"auth": c.app.Key + ":" + c.app.Sign(c.SocketID+"::user::"+userData), "user_data": userData})
}

// Members decodes the data of a presence channel's subscription_succeeded: the user_info of each user.
func (e Event) Members() (map[string]json.RawMessage, error) {
	var data struct {
		Presence struct {
			IDs   []string
			Hash  map[string]json.RawMessage
			Count int
		}
	}
	if err := json.Unmarshal([]byte(e.Data), &data); err != nil {
		return nil, fmt.Errorf("%s has no members: %w", e.Name, err)
	}
	p := data.Presence
	consistent := p.Hash != nil && len(p.IDs) == p.Count && len(p.Hash) == p.Count
	for _, id := range p.IDs {
		consistent = consistent && p.Hash[id] != nil
	}
	if !consistent {
		return nil, fmt.Errorf("%s: ids, hash and count disagree: %.300s", e.Name, e.Data)
	}
	return p.Hash, nil
}

// Member returns the user ID in the data of member_added or member_removed, or "" if there is none.
func (e Event) Member() string {
	var data struct {
		ID string `json:"user_id"`
	}
	json.Unmarshal([]byte(e.Data), &data)
	return data.ID
}
