// Package validate checks the settings of a Centrifugo app beyond their syntax. It does not depend on the gateway, so that the
// configuration can use it.
package validate

import (
	"innkeeper/transport/centrifugo/proxy"
	"innkeeper/transport/centrifugo/settings"
	"innkeeper/transport/centrifugo/token"
)

// Settings reports what would keep an app from being served: invalid public keys or origins, and unreadable TLS files.
func Settings(s *settings.Settings) error {
	if _, err := proxy.New(s, proxy.Options{}); err != nil {
		return err
	}
	if _, err := settings.CompileOrigins(s.Client.AllowedOrigins); err != nil {
		return err
	}
	_, _, err := token.NewVerifiers(s, nil)
	return err
}
