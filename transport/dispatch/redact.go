package dispatch

import (
	"bytes"
	"encoding/base64"
	"net/url"
	"strings"

	"innkeeper/transport/dispatch/target/webhook"
	"innkeeper/transport/web/redact"
)

// credentialMin is the length from which a word in a header or in the URL's query is treated as a secret.
const credentialMin = 8

// Redact removes the rule's credentials from a target's response, which may echo them. It does not modify its argument.
func (r *Rule) Redact(response []byte) []byte {
	if len(response) < credentialMin {
		return response
	}
	for _, secret := range r.credentials() {
		if len(secret) >= credentialMin && bytes.Contains(response, []byte(secret)) {
			response = bytes.ReplaceAll(response, []byte(secret), []byte(redact.Hidden))
		}
	}
	return response
}

// credentials lists the rule's secrets in the forms in which a target can know them.
func (r *Rule) credentials() []string {
	list := []string{r.Ably.KeySecret, r.Pusher.Secret, r.Settings.AWS.SecretAccessKey, r.Settings.AWS.SessionToken}
	for _, secret := range r.Secrets {
		list = append(list, strings.TrimPrefix(secret, webhook.SecretPrefix))
	}
	for _, value := range r.Headers {
		list = append(list, strings.Fields(value)...)
	}
	u, err := url.Parse(r.URL)
	if err != nil {
		return list
	}
	if u.User != nil {
		password, _ := u.User.Password()
		list = append(list, base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)), password)
		if password == "" {
			list = append(list, u.User.Username())
		}
	}
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		value := pair[strings.Index(pair, "=")+1:]
		decoded, _ := url.QueryUnescape(value)
		list = append(list, value, decoded)
	}
	return list
}
