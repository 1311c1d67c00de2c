package compat

import (
	"testing"

	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
)

func TestNewPusherSettingsRequireLevel4(t *testing.T) {
	for _, p := range []config.Pusher{
		{AllowedOrigins: []string{"shop.example"}}, {Payloads: "soketi"},
		{Webhooks: []config.PusherWebhook{{ChannelPrefix: "a"}}}, {Webhooks: []config.PusherWebhook{{ChannelSuffix: "a"}}},
	} {
		if got, _ := requiredBy(sample{Apps: []config.App{{Pusher: &p}}}); got.Level() != protocol.Level4 {
			t.Errorf("%+v requires level %d, want 4", p, got.Level())
		}
	}
}

func TestRequirePongRequiresLevel7(t *testing.T) {
	if got, _ := requiredBy(sample{Apps: []config.App{{Pusher: &config.Pusher{RequirePong: new(false)}}}}); got != protocol.AtLevel("pusher.require_pong", protocol.Level7) {
		t.Errorf("got the feature %q", got)
	}
}

func TestPusherKeyWithAPlusSignRequiresLevel9(t *testing.T) {
	if got, _ := requiredBy(sample{Apps: []config.App{{Pusher: &config.Pusher{Key: "a+b"}}}}); got != protocol.PusherPlusSigns {
		t.Errorf("requires %v", got)
	}
}
