package nodetest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

func isPresence(channel string) bool { return strings.HasPrefix(channel, "presence:") }

// AblyQuery returns the query parameter that authenticates a user.
func (a *App) AblyQuery(who User) string {
	if who.WithKey {
		return "key=" + url.QueryEscape(a.Key)
	}
	name, secret, _ := strings.Cut(a.Key, ":")
	return "access_token=" + who.token(name, secret, jwt.MapClaims{"x-ably-clientId": who.ID})
}

// ConnectionKey finds the connection key in an Ably session's Hello.
var ConnectionKey = regexp.MustCompile(`"connectionKey":"([^"]+)"`)

func (a *App) comet(query string) (*Session, error) {
	first, err := a.Call("GET", a.URL("/comet/connect?"+query), "")
	match := ConnectionKey.FindStringSubmatch(first)
	if match == nil {
		return nil, cmp.Or(err, errors.New(first))
	}
	base := a.URL("/comet/" + url.PathEscape(match[1]))
	s := a.receive(func() (messages []string, err error) {
		body := first
		if first = ""; body == "" {
			body, err = a.Call("GET", base+"/recv?"+query, "")
		}
		var list []json.RawMessage
		json.Unmarshal([]byte(body), &list)
		for _, m := range list {
			messages = append(messages, string(m))
		}
		return messages, err
	})
	s.Send = func(message string) error {
		_, err := a.Call("POST", base+"/send?"+query, "["+message+"]")
		return err
	}
	return s, nil
}

func ablyRealtime(comet bool) func(*App, User, ...string) (*Session, error) {
	return func(a *App, who User, channels ...string) (s *Session, err error) {
		const acknowledged, failure = `"action":1,"msgSerial"`, `"error":`
		if query := "v=3&format=json&" + a.AblyQuery(who); comet {
			s, err = a.comet(query)
		} else {
			s, err = a.Dial("/?"+query, who.Silent)
		}
		if err != nil {
			return nil, err
		}
		err, serial := s.Await(`"action":4,`, failure), -1
		s.Hello = s.Last
		for _, channel := range channels {
			if err == nil {
				err = s.Ask(`"action":11,`, failure, `{"action":10,"channel":%q}`, channel)
			}
			if err == nil && isPresence(channel) && !who.Passive {
				serial++
				err = s.Ask(acknowledged, failure, `{"action":14,"channel":%q,"msgSerial":%d,"presence":[{"action":2,"data":%q}]}`, channel, serial, who.Info)
			}
		}
		s.Publish = func(channel, text string) error {
			serial++
			return s.Ask(acknowledged, failure, `{"action":15,"channel":%q,"msgSerial":%d,"messages":[{"data":%q}]}`, channel, serial, text)
		}
		return s, err
	}
}

func ablyEvents(a *App, who User, channels ...string) (*Session, error) {
	s, err := a.Stream("GET", "/sse?v=1.2&channels="+url.QueryEscape(strings.Join(channels, ","))+"&"+a.AblyQuery(who), "")
	if err != nil {
		return nil, err
	}
	if text, err := s.Collect(10 * time.Millisecond); err != nil || strings.Contains(text, `"code":`) { // temporary refusals are events
		return nil, errors.New(text)
	}
	return s, nil
}

func ablyREST(a *App, who User, _ ...string) (*Session, error) {
	query := a.AblyQuery(who)
	return &Session{app: a, Publish: func(channel, text string) error {
		_, err := a.Call("POST", a.URL("/channels/"+url.PathEscape(channel)+"/messages?"+query), fmt.Sprintf(`{"data":%q}`, text))
		return err
	}}, nil
}
