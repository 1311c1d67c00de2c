package definition

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"innkeeper/transport/centrifugo/settings"
)

// RevokedTable has the Revocations of each app ID as JSON. A row outlives its app, because a file can define the app again.
const RevokedTable = "revoked-secrets"

// The names of an app's Pusher secrets. Those of Centrifugo are CentrifugoPrefix and a key of settings.Settings.Credentials.
const (
	PusherSecret         = "pusher.secret"
	PusherPreviousSecret = "pusher.previous_secret"
	CentrifugoPrefix     = "centrifugo."
)

// Revocations lists the secrets that an app refuses, whichever source defines them and under whichever name. The zero value has none.
type Revocations struct {
	Salt string       `json:"salt"`
	List []Revocation `json:"list"`
}

// Revocation identifies a revoked secret without containing it.
type Revocation struct {
	Fingerprint string `json:"fingerprint"`
	Name        string `json:"name,omitempty"` // of the Secret when it was revoked; empty if the app did not have it
	CreatedMs   int64  `json:"created"`
}

// ID names the revocation for operators. Without the salt, which they are never shown, it cannot confirm a guess at the secret.
func (r Revocation) ID() string { return r.Fingerprint[:min(len(r.Fingerprint), 12)] }

// ReadRevocations decodes a row of RevokedTable, which is nil if the app has none.
func ReadRevocations(row []byte) (r Revocations, err error) {
	if row == nil {
		return r, nil
	}
	err = json.Unmarshal(row, &r)
	if err != nil {
		return Revocations{}, fmt.Errorf("its revoked secrets cannot be read: %w", err)
	}
	return r, nil
}

func (r Revocations) fingerprint(secret string) string {
	mac := hmac.New(sha256.New, []byte(r.Salt))
	mac.Write([]byte(secret))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// Find returns the revocation of a secret, or nil.
func (r Revocations) Find(secret string) *Revocation {
	if len(r.List) == 0 {
		return nil
	}
	fingerprint := r.fingerprint(secret)
	return find(r.List, func(one *Revocation) bool { return one.Fingerprint == fingerprint })
}

// With returns revocations that include a secret.
func (r Revocations) With(secret Secret, nowMs int64) Revocations {
	if r.Find(secret.Value) != nil {
		return r
	}
	if r.Salt == "" {
		r.Salt = rand.Text()
	}
	r.List = append(slices.Clip(r.List), Revocation{r.fingerprint(secret.Value), secret.Name, nowMs})
	return r
}

// Secret is a credential with which clients or backends authenticate to an app.
type Secret struct {
	Name   string // a key's ID, or the path of a dialect's setting, which has a dot
	Value  string
	Origin Origin
}

// Secrets lists the app's secrets. It omits the keys that the control API keeps only to report that they are revoked.
func (a *App) Secrets() (list []Secret) {
	for _, k := range a.Keys {
		if !k.flagged() {
			list = append(list, Secret{k.ID, k.Secret(), a.Origin(KindKey, k.ID)})
		}
	}
	values := map[string]string{}
	if p := a.Dialects.Pusher; p != nil {
		values[PusherSecret], values[PusherPreviousSecret] = p.Secret, p.PreviousSecret
	}
	if a.Dialects.Centrifugo != nil {
		s, _ := settings.Parse(a.Dialects.Centrifugo) // a section with problems is not served
		for path, value := range s.Credentials() {
			values[CentrifugoPrefix+path] = *value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		dialect, _, _ := strings.Cut(name, ".")
		if values[name] != "" {
			list = append(list, Secret{name, values[name], a.Origin(KindDialect, dialect)})
		}
	}
	return list
}

// resolveRevocations marks the secrets that the sources still define although they are revoked.
func (a *App) resolveRevocations() {
	if len(a.Revocations.List) == 0 {
		return
	}
	for _, secret := range a.Secrets() {
		if a.Revocations.Find(secret.Value) == nil {
			continue
		}
		a.Refused = append(a.Refused, secret)
		if key := a.Key(secret.Name); key != nil {
			key.refused = true
		} else {
			a.Dialects.Refused = append(a.Dialects.Refused, secret.Name)
		}
	}
}
