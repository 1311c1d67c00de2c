package nodetest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"

	"github.com/golang-jwt/jwt/v5"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"innkeeper/transport/centrifugo/pbstruct"
)

// EmulationSession finds the session ID in the Hello of Centrifugo's HTTP transports.
var EmulationSession = regexp.MustCompile(`"session":"([^"]+)"`)

// Emulate sends a command for a session of Centrifugo's HTTP transports.
func (a *App) Emulate(session, message string) error {
	_, err := a.Call("POST", a.URL("/"+a.ID+"/emulation"), fmt.Sprintf(`{"session":%q,"data":%q}`, session, message))
	return err
}

func centrifugoClient(transport string) func(*App, User, ...string) (*Session, error) {
	return func(a *App, who User, channels ...string) (s *Session, err error) {
		const failure = `"error":|"disconnect":`
		claims, unidirectional := jwt.MapClaims{"sub": who.ID, "jti": "token-of-" + who.ID, "info": who.Info}, strings.HasPrefix(transport, "uni_")
		if unidirectional {
			claims["channels"] = channels
		} else { // the options of a namespace do not open Pusher's channels
			claims["caps"] = []any{map[string]any{"channels": []string{"private:*", "presence:*"}, "match": "wildcard", "allow": []string{"sub", "pub"}}}
		}
		connect := fmt.Sprintf(`{"token":%q}`, who.token("", a.Secret, claims))
		if !unidirectional {
			connect = `{"id":1,"connect":` + connect + `}`
		}
		if path := "/" + a.ID + "/connection/" + transport; !strings.HasSuffix(transport, "websocket") {
			s, err = a.Stream("POST", path, connect, "Content-Type", "application/json")
		} else if s, err = a.Dial(path, who.Silent); err == nil {
			err = s.Send(connect)
		}
		if err != nil {
			return nil, err
		}
		if err = s.Await(`"connect":`, failure); err != nil || unidirectional {
			return s, err
		}
		if s.Hello = s.Last; s.Send == nil {
			s.Send = func(message string) error { return a.Emulate(EmulationSession.FindStringSubmatch(s.Hello)[1], message) }
		}
		for _, channel := range channels {
			if err == nil {
				err = s.Ask(`"subscribe":`, failure, `{"id":2,"subscribe":{"channel":%q}}`, channel)
			}
		}
		s.Publish = func(channel, text string) error {
			return s.Ask(`"publish":`, failure, `{"id":3,"publish":{"channel":%q,"data":%q}}`, channel, text)
		}
		return s, err
	}
}

// CentrifugoAPI calls a method of Centrifugo's server API, and returns an error reply as an error.
func (a *App) CentrifugoAPI(method, body string) (string, error) {
	answer, err := a.Call("POST", a.URL("/"+a.ID+"/api/"+method), body, "X-API-Key", a.Secret)
	if strings.Contains(answer, `"error":`) {
		err = errors.New(answer)
	}
	return answer, err
}

func centrifugoHTTP(a *App, _ User, _ ...string) (*Session, error) {
	return &Session{app: a, Publish: func(channel, text string) error {
		_, err := a.CentrifugoAPI("publish", fmt.Sprintf(`{"channel":%q,"data":%q}`, channel, text))
		return err
	}}, nil
}

func centrifugoGRPC(a *App, _ User, _ ...string) (*Session, error) {
	conn, err := grpc.NewClient("passthrough:///"+NodeIP(a.node)+grpcPort, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return a.Host.Dial(ctx, addr) }))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(a.Context, func() { conn.Close() })
	return &Session{app: a, Publish: func(channel, text string) error {
		request := struct {
			Channel string `pb:"1"`
			Data    string `pb:"2"`
		}{channel, `"` + text + `"`}
		var response struct {
			Error struct {
				Code uint32 `pb:"1"`
			} `pb:"1"`
		}
		ctx := metadata.AppendToOutgoingContext(a.Context, "authorization", "apikey "+a.Secret)
		err := conn.Invoke(ctx, "/centrifugal.centrifugo.api.CentrifugoApi/Publish", &request, &response, grpc.ForceCodec(pbstruct.Codec{}))
		if code := response.Error.Code; code != 0 {
			return fmt.Errorf(`{"code":%d}`, code)
		}
		return err
	}}, nil
}
