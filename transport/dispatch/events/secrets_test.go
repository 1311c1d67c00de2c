package events

import (
	"bytes"
	"encoding/base64"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
)

// TestSecretsWithoutPrefix has receivers read a secret in both ways: as libraries of Standard Webhooks do, which take off an
// optional prefix and decode the rest, and as the key that it is.
func TestSecretsWithoutPrefix(t *testing.T) {
	const key = "0123456789abcdefghijklmn"
	for _, c := range []struct {
		name, secret string
		library      bool // can read it
	}{
		{"base64", base64.StdEncoding.EncodeToString([]byte(key)), true},
		{"base64 with padding", base64.StdEncoding.EncodeToString([]byte(key + "o")), true},
		{"text", "a plain text of enough bytes", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, sink, said := newFakeLog(), &recorder{}, &bytes.Buffer{}
				r := rule()
				r.Secrets = []string{c.secret}
				r.WarnOfSecrets(slog.New(slog.NewTextHandler(said, nil)))
				if warned := said.Len() > 0; warned == c.library || strings.Contains(said.String(), c.secret) {
					t.Errorf("the log says %q", said)
				}
				start(t, log, sink, r)
				log.occupy("chat:1")
				eventually(t, "received", func() bool { return len(sink.take()) == 1 })
				a := sink.take()[0]
				if err := verify("whsec_"+c.secret, a.header, a.body, a.at); (err == nil) != c.library {
					t.Errorf("a library says %v", err)
				}
				first, _, _ := strings.Cut(a.header.Get("Webhook-Signature"), " ")
				a.header.Set("Webhook-Signature", first)
				if err := verify(c.secret, a.header, a.body, a.at); err != nil {
					t.Errorf("a receiver that takes the text for the key, and looks at the first signature only, says %v", err)
				}
			})
		})
	}
}
