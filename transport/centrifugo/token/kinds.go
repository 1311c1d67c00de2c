package token

import (
	"encoding/json"

	"innkeeper/transport/centrifugo/capability"
)

// A token often serves other systems too. Its claims may therefore have any type unless Centrifugo reads them in that kind of token.

// kind returns the value to decode a token's claims into. Its own fields hide those of c that have the same JSON names.
type kind func(c *claims) any

type ignored = json.RawMessage

func connectionKind(c *claims) any {
	return &struct {
		*claims
		Client     ignored                   `json:"client"`
		Data       ignored                   `json:"data"`
		Base64Data ignored                   `json:"b64data"`
		Override   ignored                   `json:"override"`
		Caps       *proList[capability.Rule] `json:"caps"`
	}{claims: c, Caps: (*proList[capability.Rule])(&c.Caps)}
}

func subscriptionKind(c *claims) any {
	return &struct {
		*claims
		Channels ignored `json:"channels"`
		Subs     ignored `json:"subs"`
		Caps     ignored `json:"caps"`
	}{claims: c}
}

// proList is a claim that only Centrifugo PRO reads. A value of another type belongs to another system, and grants nothing.
type proList[T any] []T

func (l *proList[T]) UnmarshalJSON(b []byte) error {
	if json.Unmarshal(b, (*[]T)(l)) != nil {
		*l = nil
	}
	return nil
}
