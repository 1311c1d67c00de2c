package sharedrules

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/golang-jwt/jwt/v5"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"innkeeper/cmd/internal/testkit/pusherclient"
	"innkeeper/transport/centrifugo/pbstruct"
	"innkeeper/transport/pusher/names"
)

// entry is one way into an app: a dialect and one of its transports or APIs.
type entry struct {
	name string
	// open connects a client, and subscribes it to Innkeeper channels. The client is a member of those that start with "presence:". The
	// entries of APIs do nothing until the session publishes.
	open func(a *app, who user, channels ...string) (*session, error)
}

// entries are the columns of the table of rules.
var entries = []entry{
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

func (a *app) open(name string, who user, channels ...string) (*session, error) {
	for _, e := range entries {
		if e.name == name {
			return e.open(a, who, channels...)
		}
	}
	panic("no entry " + name)
}

func (a *app) mustOpen(name string, who user, channels ...string) *session {
	a.t.Helper()
	s, err := a.open(name, who, channels...)
	a.must(err)
	return s
}

// user is what a client's credentials say.
type user struct {
	id, info string
	ttl      time.Duration  // of its token; 0 selects half an hour
	claims   map[string]any // further ones
	withKey  bool           // an Ably client uses the API key instead of a token
}

var ann = user{id: "ann"}

func (u user) token(keyID, secret string, claims jwt.MapClaims) string {
	claims["iat"], claims["exp"] = time.Now().Unix(), time.Now().Add(cmp.Or(u.ttl, 30*time.Minute)).Unix()
	maps.Copy(claims, u.claims)
	t := jwt.NewWithClaims(jwt.SigningMethodHS256, claims)
	if keyID != "" {
		t.Header["kid"] = keyID
	}
	text, _ := t.SignedString([]byte(secret))
	return text
}

// session is a client of any entry.
type session struct {
	publish  func(channel, text string) error // nil on a transport that only receives
	send     func(message string) error
	messages chan string // nil for an API; closed when the connection ends
	hello    string      // the answer to the login
	last     string      // the latest message
}

var errClosed = errors.New("closed")

// await reads up to the first message that contains the text success or failure, each of which may list alternatives separated by "|".
func (s *session) await(success, failure string) error {
	matches := func(m, alternatives string) bool {
		return slices.ContainsFunc(strings.Split(alternatives, "|"), func(part string) bool { return strings.Contains(m, part) })
	}
	for timeout := time.After(patience); ; {
		select {
		case m, open := <-s.messages:
			if !open {
				return fmt.Errorf("%w after %.300s", errClosed, s.last)
			}
			if s.last = m; matches(m, failure) {
				return errors.New(m)
			} else if matches(m, success) {
				return nil
			}
		case <-timeout:
			panic(fmt.Sprintf("no message matches %s; the last was %.300s", success, s.last))
		}
	}
}

func (s *session) ask(success, failure, format string, args ...any) error {
	if err := s.send(fmt.Sprintf(format, args...)); err != nil {
		return err
	}
	return s.await(success, failure)
}

// collect returns what arrives within a time. It returns errClosed if the connection ends.
func (s *session) collect(d time.Duration) (text string, err error) {
	for timeout := time.After(d); ; {
		select {
		case m, open := <-s.messages:
			if !open {
				return text, fmt.Errorf("%w after %.300s", errClosed, s.last)
			}
			text, s.last = text+m+"\n", m
		case <-timeout:
			return text, nil
		}
	}
}

// usable returns an error if a connection has ended, or if an API refuses a publish.
func (s *session) usable() error {
	if s.messages == nil {
		return s.publish("private:usable", "x")
	}
	_, err := s.collect(time.Millisecond)
	return err
}

// receive starts a session whose messages come from next, until that fails.
func receive(next func() ([]string, error)) *session {
	s := &session{messages: make(chan string, 256)}
	go func() {
		defer close(s.messages)
		for {
			messages, err := next()
			if err != nil {
				s.messages <- "end: " + err.Error()
				return
			}
			for _, m := range messages {
				s.messages <- m
			}
		}
	}()
	return s
}

func (a *app) dial(path string) (*session, error) {
	socket, _, err := websocket.Dial(a.ctx, a.url(path), &websocket.DialOptions{HTTPClient: a.web})
	if err != nil {
		return nil, err
	}
	s := receive(func() ([]string, error) {
		_, b, err := socket.Read(a.ctx)
		if err != nil {
			socket.CloseNow()
		}
		return strings.Split(string(b), "\n"), err
	})
	s.send = func(message string) error { return socket.Write(a.ctx, websocket.MessageText, []byte(message)) }
	return s, nil
}

func (a *app) stream(method, path, body string) (*session, error) {
	response, err := a.request(method, a.url(path), body)
	if err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(response)
	return receive(func() ([]string, error) {
		if !lines.Scan() {
			response.Close()
			return nil, cmp.Or(lines.Err(), io.EOF)
		}
		if lines.Text() == "" {
			return nil, nil
		}
		return []string{lines.Text()}, nil
	}), nil
}

func isPresence(channel string) bool { return strings.HasPrefix(channel, "presence:") }

func (a *app) ablyQuery(who user) string {
	if who.withKey {
		return "key=" + url.QueryEscape(a.key)
	}
	name, secret, _ := strings.Cut(a.key, ":")
	return "access_token=" + who.token(name, secret, jwt.MapClaims{"x-ably-clientId": who.id})
}

var connectionKey = regexp.MustCompile(`"connectionKey":"([^"]+)"`)

func (a *app) comet(query string) (*session, error) {
	first, err := a.call("GET", a.url("/comet/connect?"+query), "")
	match := connectionKey.FindStringSubmatch(first)
	if match == nil {
		return nil, cmp.Or(err, errors.New(first))
	}
	base := a.url("/comet/" + url.PathEscape(match[1]))
	s := receive(func() (messages []string, err error) {
		body := first
		if first = ""; body == "" {
			body, err = a.call("GET", base+"/recv?"+query, "")
		}
		var list []json.RawMessage
		json.Unmarshal([]byte(body), &list)
		for _, m := range list {
			messages = append(messages, string(m))
		}
		return messages, err
	})
	s.send = func(message string) error {
		_, err := a.call("POST", base+"/send?"+query, "["+message+"]")
		return err
	}
	return s, nil
}

func ablyRealtime(comet bool) func(*app, user, ...string) (*session, error) {
	return func(a *app, who user, channels ...string) (s *session, err error) {
		const acknowledged, failure = `"action":1,"msgSerial"`, `"error":`
		if query := "v=3&format=json&" + a.ablyQuery(who); comet {
			s, err = a.comet(query)
		} else {
			s, err = a.dial("/?" + query)
		}
		if err != nil {
			return nil, err
		}
		err, serial := s.await(`"action":4,`, failure), -1
		s.hello = s.last
		for _, channel := range channels {
			if err == nil {
				err = s.ask(`"action":11,`, failure, `{"action":10,"channel":%q}`, channel)
			}
			if err == nil && isPresence(channel) {
				serial++
				err = s.ask(acknowledged, failure, `{"action":14,"channel":%q,"msgSerial":%d,"presence":[{"action":2,"data":%q}]}`, channel, serial, who.info)
			}
		}
		s.publish = func(channel, text string) error {
			serial++
			return s.ask(acknowledged, failure, `{"action":15,"channel":%q,"msgSerial":%d,"messages":[{"data":%q}]}`, channel, serial, text)
		}
		return s, err
	}
}

func ablyEvents(a *app, who user, channels ...string) (*session, error) {
	s, err := a.stream("GET", "/sse?v=1.2&channels="+url.QueryEscape(strings.Join(channels, ","))+"&"+a.ablyQuery(who), "")
	if err != nil {
		return nil, err
	}
	if text, err := s.collect(10 * time.Millisecond); err != nil || strings.Contains(text, `"code":`) { // temporary refusals are events
		return nil, errors.New(text)
	}
	return s, nil
}

func ablyREST(a *app, who user, _ ...string) (*session, error) {
	query := a.ablyQuery(who)
	return &session{publish: func(channel, text string) error {
		_, err := a.call("POST", a.url("/channels/"+url.PathEscape(channel)+"/messages?"+query), fmt.Sprintf(`{"data":%q}`, text))
		return err
	}}, nil
}

var emulationSession = regexp.MustCompile(`"session":"([^"]+)"`)

func (a *app) emulate(session, message string) error {
	_, err := a.call("POST", a.url("/"+a.id+"/emulation"), fmt.Sprintf(`{"session":%q,"data":%q}`, session, message))
	return err
}

func centrifugoClient(transport string) func(*app, user, ...string) (*session, error) {
	return func(a *app, who user, channels ...string) (s *session, err error) {
		const failure = `"error":|"disconnect":`
		claims, unidirectional := jwt.MapClaims{"sub": who.id, "jti": "token-of-" + who.id, "info": who.info}, strings.HasPrefix(transport, "uni_")
		if unidirectional {
			claims["channels"] = channels
		}
		connect := fmt.Sprintf(`{"token":%q}`, who.token("", a.secret, claims))
		if !unidirectional {
			connect = `{"id":1,"connect":` + connect + `}`
		}
		if path := "/" + a.id + "/connection/" + transport; !strings.HasSuffix(transport, "websocket") {
			s, err = a.stream("POST", path, connect)
		} else if s, err = a.dial(path); err == nil {
			err = s.send(connect)
		}
		if err != nil {
			return nil, err
		}
		if err = s.await(`"connect":`, failure); err != nil || unidirectional {
			return s, err
		}
		if s.hello = s.last; s.send == nil {
			s.send = func(message string) error { return a.emulate(emulationSession.FindStringSubmatch(s.hello)[1], message) }
		}
		for _, channel := range channels {
			if err == nil {
				err = s.ask(`"subscribe":`, failure, `{"id":2,"subscribe":{"channel":%q}}`, channel)
			}
		}
		s.publish = func(channel, text string) error {
			return s.ask(`"publish":`, failure, `{"id":3,"publish":{"channel":%q,"data":%q}}`, channel, text)
		}
		return s, err
	}
}

func (a *app) centrifugoAPI(method, body string) (string, error) {
	answer, err := a.call("POST", a.url("/"+a.id+"/api/"+method), body, "X-API-Key", a.secret)
	if strings.Contains(answer, `"error":`) {
		err = errors.New(answer)
	}
	return answer, err
}

func centrifugoHTTP(a *app, _ user, _ ...string) (*session, error) {
	return &session{publish: func(channel, text string) error {
		_, err := a.centrifugoAPI("publish", fmt.Sprintf(`{"channel":%q,"data":%q}`, channel, text))
		return err
	}}, nil
}

func centrifugoGRPC(a *app, _ user, _ ...string) (*session, error) {
	conn, err := grpc.NewClient("passthrough:///"+nodeIP(a.node)+":8004", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return a.host.Dial(ctx, addr) }))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(a.ctx, func() { conn.Close() })
	return &session{publish: func(channel, text string) error {
		request := struct {
			Channel string `pb:"1"`
			Data    string `pb:"2"`
		}{channel, `"` + text + `"`}
		var response struct {
			Error struct {
				Code uint32 `pb:"1"`
			} `pb:"1"`
		}
		ctx := metadata.AppendToOutgoingContext(a.ctx, "authorization", "apikey "+a.secret)
		err := conn.Invoke(ctx, "/centrifugal.centrifugo.api.CentrifugoApi/Publish", &request, &response, grpc.ForceCodec(pbstruct.Codec{}))
		if code := response.Error.Code; code != 0 {
			return fmt.Errorf(`{"code":%d}`, code)
		}
		return err
	}}, nil
}

func (a *app) pusher() pusherclient.App {
	return pusherclient.App{ID: "1", Key: a.id, Secret: a.secret, URL: a.url(""), HTTP: a.web}
}

// pusherName returns the name of a channel in Pusher's protocol, or the closest attempt at one.
func pusherName(channel string) string {
	if name, ok := names.FromChannel(channel); ok {
		return name.Pusher
	}
	return "private-ablyroot-" + strings.ReplaceAll(channel, ":", ";")
}

var socketID = regexp.MustCompile(`\d+\.\d+`)

const pusherFailure = `"pusher:error"|"pusher:subscription_error"`

// subscribe subscribes a Pusher session, with a signature for the channel signedFor. member is the channel_data, if any.
func (a *app) subscribe(s *session, name, signedFor, member string) error {
	text := socketID.FindString(s.hello) + ":" + signedFor
	if member != "" {
		text += ":" + member
	}
	data, _ := json.Marshal(map[string]string{"channel": name, "channel_data": member, "auth": a.id + ":" + a.pusher().Sign(text)})
	return s.ask("subscription_succeeded", pusherFailure, `{"event":"pusher:subscribe","data":%s}`, data)
}

func pusherClient(signIn bool) func(*app, user, ...string) (*session, error) {
	return func(a *app, who user, channels ...string) (*session, error) {
		s, err := a.dial("/app/" + a.id + "?protocol=7")
		if err != nil {
			return nil, err
		}
		err = s.await("connection_established", pusherFailure)
		if s.hello = s.last; err == nil && signIn {
			data := fmt.Sprintf(`{"id":%q,"user_info":{"about":%q}}`, who.id, who.info)
			signature := a.id + ":" + a.pusher().Sign(socketID.FindString(s.hello)+"::user::"+data)
			err = s.ask("signin_success", pusherFailure, `{"event":"pusher:signin","data":{"auth":%q,"user_data":%q}}`, signature, data)
		}
		for _, channel := range channels {
			member := ""
			if isPresence(channel) && !signIn {
				member = fmt.Sprintf(`{"user_id":%q,"user_info":{"about":%q}}`, who.id, who.info)
			}
			if err == nil {
				err = a.subscribe(s, pusherName(channel), pusherName(channel), member)
			}
		}
		s.publish = func(channel, text string) error { // only failures are answered
			if err := s.send(fmt.Sprintf(`{"event":"client-e","channel":%q,"data":%q}`, pusherName(channel), text)); err != nil {
				return err
			}
			answers, err := s.collect(50 * time.Millisecond)
			if strings.Contains(answers, "pusher:error") {
				return errors.New(answers)
			}
			return err
		}
		return s, err
	}
}

func pusherHTTP(a *app, _ user, _ ...string) (*session, error) {
	return &session{publish: func(channel, text string) error { return a.pusher().Trigger(a.ctx, pusherName(channel), "e", text) }}, nil
}
