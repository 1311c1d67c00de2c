package settings

import "strings"

// KeepsAPIKeys reports whether the server API still accepts every key that it accepted under earlier settings.
func (s *Settings) KeepsAPIKeys(earlier *Settings) bool {
	keeps := func(key, previous, earlierKey, earlierPrevious string) bool {
		accepted := func(k string) bool { return k == key || k == previous && k != "" }
		return accepted(earlierKey) && (earlierPrevious == "" || accepted(earlierPrevious))
	}
	return keeps(s.HTTPAPI.Key, s.HTTPAPI.PreviousKey, earlier.HTTPAPI.Key, earlier.HTTPAPI.PreviousKey) &&
		keeps(s.GRPCAPI.Key, s.GRPCAPI.PreviousKey, earlier.GRPCAPI.Key, earlier.GRPCAPI.PreviousKey)
}

// Credentials returns, by their paths, the settings that hold a secret with which clients or backends authenticate.
func (s *Settings) Credentials() map[string]*string {
	connection, subscription := &s.Client.Token, &s.Client.SubscriptionToken
	return map[string]*string{
		"client.token.hmac_secret_key":                       &connection.HMACSecretKey,
		"client.token.hmac_previous_secret_key":              &connection.HMACPreviousSecretKey,
		"client.subscription_token.hmac_secret_key":          &subscription.HMACSecretKey,
		"client.subscription_token.hmac_previous_secret_key": &subscription.HMACPreviousSecretKey,
		"http_api.key":          &s.HTTPAPI.Key,
		"http_api.previous_key": &s.HTTPAPI.PreviousKey,
		"grpc_api.key":          &s.GRPCAPI.Key,
		"grpc_api.previous_key": &s.GRPCAPI.PreviousKey,
	}
}

// VerifiesTokensWith reports whether a secret is among those for connection or subscription tokens.
func (s *Settings) VerifiesTokensWith(secret string) bool {
	for path, value := range s.Credentials() {
		if strings.HasPrefix(path, "client.") && *value == secret {
			return true
		}
	}
	return false
}
