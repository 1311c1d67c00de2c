package rest

import (
	"net/http"
	"slices"
	"testing"

	"innkeeper/transport/errcode"
)

func TestChallenges(t *testing.T) {
	const (
		token = `X-Ably-Token realm="innkeeper"`
		stale = token + `, stale="true"`
		basic = `Basic realm="innkeeper"`
	)
	_, h := setup(t)
	for _, c := range []struct {
		what    string
		err     *errcode.Error
		headers []string
		want    []string
	}{
		{"expired token", errcode.New(errcode.TokenError), nil, []string{stale}},
		{"revoked token", errcode.New(errcode.TokenRevoked), nil, []string{stale}},
		{"unreadable JWT", errcode.New(errcode.BadJWT), nil, []string{token}},
		{"expired token of a page", errcode.New(errcode.TokenError), []string{"Origin: https://example.com"}, []string{stale}},
		{"no credentials", errcode.New(errcode.Unauthorized), nil, []string{token, basic}},
		{"no credentials, in the address bar", errcode.New(errcode.Unauthorized), []string{"User-Agent: Mozilla/5.0", "Accept: text/html,*/*;q=0.8"}, []string{token, basic}},
		{"no credentials, of a page", errcode.New(errcode.Unauthorized), []string{"Origin: https://example.com"}, []string{token}},
		{"no credentials, of a page of this server", errcode.New(errcode.Unauthorized), []string{"User-Agent: Mozilla/5.0", "Accept: application/json"}, []string{token}},
		{"a token for a key", errcode.New(errcode.BasicOnly), nil, []string{basic}},
		{"no capability", errcode.New(errcode.NoCapability), nil, []string{token}},
		{"too many channels", errcode.New(errcode.ChannelLimit), nil, nil},
		{"nothing there", errcode.New(errcode.NotFound), nil, nil},
	} {
		fails := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.Fail(w, r, c.err) })
		w := do(fails, "GET", "/channels", "", c.headers...)
		if got := w.Header().Values("WWW-Authenticate"); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", c.what, got, c.want)
		}
	}
}
