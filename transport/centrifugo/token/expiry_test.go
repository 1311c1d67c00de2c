package token

import (
	"errors"
	"strings"
	"testing"

	"innkeeper/transport/centrifugo/settings"
)

func TestExpiryInMillisecondsIsRefused(t *testing.T) {
	v := must(NewVerifier(settings.Token{HMACSecretKey: "k"}, false, nil))
	_, err := v.Connection(sign("HS256", []byte("k"), `{"sub":"a","exp":1799150000000}`), now)
	if err == nil || errors.Is(err, ErrExpired) || !strings.Contains(err.Error(), "milliseconds") {
		t.Errorf("got %v, want an invalid token whose error names the unit", err)
	}
	_, err = v.Connection(sign("HS256", []byte("k"), `{"sub":"a","exp":253402300799}`), now)
	if err != nil {
		t.Errorf("a token that expires in the year 9999: %v", err)
	}
}
