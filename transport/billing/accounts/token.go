package accounts

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"strings"

	"innkeeper/cluster/clock"
	"innkeeper/cluster/tables"
	"innkeeper/transport/errcode"
)

// TokenTable has a Token as JSON for each token. Its key is TokenKey.
const TokenTable = "account-tokens"

// tokenPrefix makes a token recognizable. The account, the token's ID and its secret follow, separated by dots.
const tokenPrefix = "account."

// Token is what is stored of a token. It lets its holder read the usage and limits of one incarnation of an account.
type Token struct {
	ID          string `json:"id"`
	Name        string `json:"name,omitempty"`
	Incarnation int    `json:"incarnation"`
	Hash        []byte `json:"hash"` // SHA-256 of the whole token
	CreatedMs   int64  `json:"created_ms"`
	ExpiresMs   int64  `json:"expires_ms,omitempty"`
}

// TokenKey returns the key of a token's row. With an empty ID, it is the prefix of all the account's tokens.
func TokenKey(account, id string) string { return account + " " + id }

// NewToken returns a token for an incarnation of an account, and its text, which is not stored.
func NewToken(account string, incarnation int) (t Token, text string) {
	t = Token{ID: strings.ToLower(rand.Text()[:10]), Incarnation: incarnation}
	text = tokenPrefix + account + "." + t.ID + "." + rand.Text()
	hash := sha256.Sum256([]byte(text))
	t.Hash = hash[:]
	return t, text
}

// Tokens authenticates tokens.
type Tokens struct {
	Log     tables.Log
	Records *Records
	Clock   *clock.Clock // nil: the local clock
}

// Grant is an authenticated token. It implements exchange.Grant.
type Grant struct {
	Account     string
	Incarnation int

	tokens    *Tokens
	key       string
	expiresMs int64
}

var errInvalidToken = errcode.Errorf(errcode.Unauthorized,
	"the account token is missing, wrong, expired or revoked; ask your provider for a new one, and send it as Authorization: Bearer TOKEN").WithStatus(http.StatusUnauthorized)

// Authenticate returns the grant of a token. All refusals are the same, so they do not reveal which accounts exist.
func (ts *Tokens) Authenticate(text string) (*Grant, *errcode.Error) {
	account, rest, _ := strings.Cut(strings.TrimPrefix(text, tokenPrefix), ".")
	id, _, _ := strings.Cut(rest, ".")
	row, found := ts.Log.Row(TokenTable, TokenKey(account, id))
	var t Token
	hash := sha256.Sum256([]byte(text))
	if !found || json.Unmarshal(row.Value, &t) != nil || subtle.ConstantTimeCompare(hash[:], t.Hash) != 1 {
		return nil, errInvalidToken
	}
	g := &Grant{Account: account, Incarnation: t.Incarnation, tokens: ts, key: row.Key, expiresMs: t.ExpiresMs}
	if refusal := g.Check(); refusal != nil {
		return nil, refusal
	}
	return g, nil
}

// Check implements exchange.Grant.
func (g *Grant) Check() *errcode.Error {
	_, exists := g.tokens.Log.Row(TokenTable, g.key)
	record := g.tokens.Records.Of(g.Account)
	expired := g.expiresMs != 0 && g.tokens.Clock.Now().UnixMilli() >= g.expiresMs
	if !exists || expired || record.State == Deleting || record.Incarnation() != g.Incarnation {
		return errInvalidToken
	}
	return nil
}
