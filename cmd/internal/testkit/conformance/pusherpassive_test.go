package conformance

import (
	"maps"
	"slices"
	"testing"
)

func TestPusherPassive(t *testing.T) {
	runPusher(t, nil,
		pusherCheck{"signed channel_data makes a subscription passive", pusherPassiveSubscription},
		pusherCheck{"signed user_data makes a connection passive", pusherPassiveUser},
		pusherCheck{"unsigned channel_data has no effect", pusherUnsignedPassive},
	)
}

func pusherPassiveSubscription(e pusherEnv) {
	const name = "presence-passive"
	agent, user := e.join(0), e.join(1)
	e.is("users before ann", len(agent.enter(name, `{"user_id":"agent","x-innkeeper-passive":true}`)), 0)
	e.is("users", slices.Sorted(maps.Keys(user.enter(name, pusherUser("ann")))), []string{"ann"})
	agent.expect(pusherAdded, name)
	user.unsubscribe(name)
	agent.expect(pusherRemoved, name)
	e.hookedInOrder(name, "channel", "channel_occupied", "channel_vacated")
	e.hookedInOrder(name, "member", "member_added ann", "member_removed ann")
	e.trigger(name, "tick", "1")
	agent.expectData("tick", name, "1")
}

func pusherPassiveUser(e pusherEnv) {
	const name = "passive-user"
	agent := e.join(0)
	agent.request(name, "")
	agent.expect(pusherSubscribed, name)
	e.must(agent.SignIn(e.t.Context(), `{"id":"agent","x-innkeeper-passive":true}`))
	agent.expect("pusher:signin_success", "")
	e.hookedInOrder(name, "channel", "channel_occupied", "channel_vacated")
	e.trigger(name, "tick", "1")
	agent.expectData("tick", name, "1")
}

func pusherUnsignedPassive(e pusherEnv) {
	const name = "passive-unsigned"
	user := e.join(0)
	user.request(name, `{"x-innkeeper-passive":true}`)
	user.expect(pusherSubscribed, name)
	e.hookedInOrder(name, "channel", "channel_occupied")
}
