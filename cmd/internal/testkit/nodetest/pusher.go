package nodetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"innkeeper/cmd/internal/testkit/pusherclient"
	"innkeeper/transport/pusher/names"
)

// Pusher returns a client of Pusher's HTTP API.
func (a *App) Pusher() pusherclient.App {
	return pusherclient.App{ID: "1", Key: a.ID, Secret: a.Secret, URL: a.URL(""), HTTP: a.HTTP}
}

// PusherName returns the name of a channel in Pusher's protocol, or the closest attempt at one.
func PusherName(channel string) string {
	if name, ok := names.FromChannel(channel); ok {
		return name.Pusher
	}
	return "private-ablyroot-" + strings.ReplaceAll(channel, ":", ";")
}

var socketID = regexp.MustCompile(`\d+\.\d+`)

// PusherFailure matches Pusher's error events, in Session.Await and Session.Ask.
const PusherFailure = `"pusher:error"|"pusher:subscription_error"`

// Subscribe subscribes a Pusher session, with a signature for the channel signedFor. member is the channel_data, if any.
func (a *App) Subscribe(s *Session, name, signedFor, member string) error {
	text := socketID.FindString(s.Hello) + ":" + signedFor
	if member != "" {
		text += ":" + member
	}
	data, _ := json.Marshal(map[string]string{"channel": name, "channel_data": member, "auth": a.ID + ":" + a.Pusher().Sign(text)})
	return s.Ask("subscription_succeeded", PusherFailure, `{"event":"pusher:subscribe","data":%s}`, data)
}

func pusherClient(signIn bool) func(*App, User, ...string) (*Session, error) {
	return func(a *App, who User, channels ...string) (*Session, error) {
		s, err := a.Dial("/app/"+a.ID+"?protocol=7", who.Silent)
		if err != nil {
			return nil, err
		}
		passive := ""
		if who.Passive {
			passive = `,"x-innkeeper-passive":true`
		}
		err = s.Await("connection_established", PusherFailure)
		if s.Hello = s.Last; err == nil && signIn {
			data := fmt.Sprintf(`{"id":%q,"user_info":{"about":%q}%s}`, who.ID, who.Info, passive)
			signature := a.ID + ":" + a.Pusher().Sign(socketID.FindString(s.Hello)+"::user::"+data)
			err = s.Ask("signin_success", PusherFailure, `{"event":"pusher:signin","data":{"auth":%q,"user_data":%q}}`, signature, data)
		}
		for _, channel := range channels {
			member := ""
			if isPresence(channel) && !signIn {
				member = fmt.Sprintf(`{"user_id":%q,"user_info":{"about":%q}%s}`, who.ID, who.Info, passive)
			}
			if err == nil {
				err = a.Subscribe(s, PusherName(channel), PusherName(channel), member)
			}
		}
		s.Publish = func(channel, text string) error { // only failures are answered
			if err := s.Send(fmt.Sprintf(`{"event":"client-e","channel":%q,"data":%q}`, PusherName(channel), text)); err != nil {
				return err
			}
			answers, err := s.Collect(50 * time.Millisecond)
			if strings.Contains(answers, "pusher:error") {
				return errors.New(answers)
			}
			return err
		}
		return s, err
	}
}

func pusherHTTP(a *App, _ User, _ ...string) (*Session, error) {
	return &Session{app: a, Publish: func(channel, text string) error { return a.Pusher().Trigger(a.Context, PusherName(channel), "e", text) }}, nil
}
