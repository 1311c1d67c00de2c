package redact

import "testing"

func TestWholeKeys(t *testing.T) {
	known := func(text string) string { return Keys(text, func(name string) bool { return name == "shop.root" }) }
	for _, c := range []struct {
		redact     func(string) string
		text, want string
	}{
		{KeyName, "shop.root", "shop.root"},
		{KeyName, "shop.root:se:cret", "shop.root:xxxxx"},
		{KeyPath, "/keys/shop.root/requestToken", "/keys/shop.root/requestToken"},
		{KeyPath, "/keys/shop.root:se/cr\net/requestToken", "/keys/shop.root:xxxxx/requestToken"},
		{KeyPath, "/keys/shop.root%3asecret/unknown", "/keys/shop.root:xxxxx"},
		{KeyPath, "/v1/apps/shop/keys/shop.root%3Asecret/revoke", "/v1/apps/shop/keys/shop.root:xxxxx/revoke"},
		{KeyPath, "/channels/chat:1/messages", "/channels/chat:1/messages"},
		{known, `the channel "shop.v1:orders" at 10.0.0.1:80`, `the channel "shop.v1:orders" at 10.0.0.1:80`},
		{known, `"shop.root:se/cret" or a.b:shop.root:secret`, `"shop.root:xxxxx" or a.b:shop.root:xxxxx`},
		{known, `key shop.root: revoked`, `key shop.root: revoked`},
	} {
		if got := c.redact(c.text); got != c.want {
			t.Errorf("%q is shown as %q, want %q", c.text, got, c.want)
		}
	}
}
