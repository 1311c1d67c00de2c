package token

import (
	"fmt"

	"innkeeper/transport/centrifugo/settings"
)

// NewVerifiers returns the verifiers of an app's connection tokens and subscription tokens, which may be the same.
func NewVerifiers(s *settings.Settings, keys *RemoteKeys) (connection, subscription *Verifier, err error) {
	c := &s.Client
	if connection, err = NewVerifier(c.Token, c.InsecureSkipTokenSignatureVerify, keys); err != nil {
		return nil, nil, fmt.Errorf("client.token: %w", err)
	}
	if !c.SubscriptionToken.Enabled {
		return connection, connection, nil
	}
	if subscription, err = NewVerifier(c.SubscriptionToken.Token, c.InsecureSkipTokenSignatureVerify, keys); err != nil {
		return nil, nil, fmt.Errorf("client.subscription_token: %w", err)
	}
	return connection, subscription, nil
}
