package rest

import "testing"

// TestByteOrderMark publishes JSON that begins with one, as Windows programs write it.
func TestByteOrderMark(t *testing.T) {
	const mark = "\ufeff"
	for _, c := range []struct{ target, body, header, want string }{
		{"/channels/a/messages", mark + `{"data":"x"}`, "Content-Type: application/json", `x`},
		{"/channels/a/messages?enveloped=false", mark + `{"a":1}`, "Content-Type: application/json; charset=utf-8", `{"a":1}`},
		{"/channels/a/messages?enveloped=false", mark + `{"a":1}`, "Content-Type: text/plain", mark + `{"a":1}`},
		{"/channels/a/messages", mark + `{"data":"x"}`, "Content-Type: application/x-www-form-urlencoded", `x`}, // curl -d @file.json
		{"/messages", mark + `{"channels":"a","messages":{"data":"x"}}`, "Content-Type: text/plain", `x`},
		{"/chat/v4/rooms/a/messages", mark + `{"text":"x"}`, "Content-Type: application/json", `{"text":"x","metadata":{}}`},
	} {
		b, h := setup(t)
		if w := do(h, "POST", c.target, c.body, c.header); w.Code != 201 {
			t.Errorf("%s with %s: %d %s", c.target, c.header, w.Code, w.Body)
		} else if got := string(b.published[0].Messages[0].Data); got != c.want {
			t.Errorf("%s with %s publishes %q, want %q", c.target, c.header, got, c.want)
		}
	}
}
