package rest

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/limits/exchange"
)

// nonceLeeway is how much longer than needed a nonce is remembered: clocks of nodes differ.
const nonceLeeway = time.Minute

// tokenAPI issues and revokes tokens.
type tokenAPI struct{ *call }

// keys serves POST /keys/{keyName}/requestToken and …/revokeTokens.
func (c tokenAPI) keys(rest string) *errcode.Error {
	escaped, action, _ := strings.Cut(rest, "/")
	keyName, bad := url.PathUnescape(escaped)
	if bad != nil || c.r.Method != http.MethodPost || c.cfg.Authority == nil {
		return c.notFound()
	}
	switch action {
	case "requestToken":
		return c.requestToken(keyName)
	case "revokeTokens":
		return c.revokeTokens(keyName)
	}
	return c.notFound()
}

// countToken counts the request as one for a token. Keys that do not exist have nobody to count for. What the app may ask for
// per second is spent later, by requests that prove to have the key: its name is no secret.
func (c tokenAPI) countToken(keyName string) {
	c.forToken = true
	app, id, _ := strings.Cut(keyName, ".")
	if _, ok := c.cfg.Keys.Lookup(app, id); ok {
		c.app = app
	}
}

// document reads the request's body as JSON, whatever its format.
func (c *call) document() ([]byte, *errcode.Error) { return c.asDocument(c.body(c.cfg.MaxBodyBytes)) }

// publishDocument is document for a body that carries a message.
func (c *call) publishDocument(app string) ([]byte, *errcode.Error) {
	return c.asDocument(c.publishBody(app, c.cfg.MaxBodyBytes))
}

func (c *call) asDocument(body []byte, err *errcode.Error) ([]byte, *errcode.Error) {
	if err != nil || len(body) == 0 {
		return nil, err
	}
	format, err := bodyFormat(c.r.Header.Get("Content-Type"))
	if err != nil {
		return nil, err
	}
	return wire.DocumentJSON(format, body)
}

// replyDocument answers with a value in its JSON form, in the reply's format.
func (c *call) replyDocument(status int, v any) *errcode.Error {
	text, err := json.Marshal(v)
	if err != nil {
		return c.backendError("encode a reply", err)
	}
	c.reply(status, wire.AppendDocument(nil, c.format, text))
	return nil
}

func (c tokenAPI) requestToken(keyName string) *errcode.Error {
	c.countToken(keyName)
	text, err := c.document()
	if err != nil {
		return err
	}
	request, err := auth.ParseTokenRequest(text)
	if err != nil {
		return err
	}
	var by *auth.Identity
	if request.MAC == "" {
		id, err := c.identify(c.r, c.query)
		if err != nil {
			return err
		}
		by = &id
	}
	now := c.cfg.Keys.Clock.Now()
	details, err := c.cfg.Keys.Issue(keyName, request, by, now)
	if err != nil {
		return err
	}
	if err := c.spend(); err != nil {
		return err
	}
	if request.MAC != "" {
		exchange.Exempt(c.r.Context()) // the token ends with the key that has signed the request
		fresh, failure := c.cfg.Authority.ClaimNonce(c.r.Context(), keyName, request.Nonce, request.Timestamp, now.Add(2*auth.TimestampWindow+nonceLeeway))
		switch {
		case failure != nil:
			return c.backendError("claim a nonce", failure)
		case !fresh:
			return errcode.Errorf(errcode.NonceReplayed, "the nonce of the token request has already been used with this timestamp")
		}
	}
	return c.replyDocument(http.StatusCreated, details)
}

const (
	revokeTargetsMax = 100
	revokePast       = time.Hour        // how far back issuedBefore may lie
	revokeMargin     = 30 * time.Second // for clients to renew, when they are given time
)

// revocationRequest is the body of revokeTokens.
type revocationRequest struct {
	Targets           []string `json:"targets"`
	IssuedBefore      *int64   `json:"issuedBefore"`
	AllowReauthMargin bool     `json:"allowReauthMargin"`
}

// revocationResult is what became of one target.
type revocationResult struct {
	Target       string       `json:"target"`
	IssuedBefore int64        `json:"issuedBefore,omitempty"`
	AppliesAt    int64        `json:"appliesAt,omitempty"`
	Error        *resultError `json:"error,omitempty"`
}

type resultError struct {
	Message    string `json:"message"`
	Code       int    `json:"code"`
	StatusCode int    `json:"statusCode"`
}

func (c tokenAPI) revokeTokens(keyName string) *errcode.Error {
	if err := c.mayRevoke(keyName); err != nil {
		return err
	}
	text, err := c.document()
	if err != nil {
		return err
	}
	var request revocationRequest
	if bad := json.Unmarshal(text, &request); bad != nil {
		return errcode.Errorf(errcode.BadBody, "invalid revocation request: %v", bad)
	}
	now := c.cfg.Keys.Clock.Now()
	if n := len(request.Targets); n < 1 || n > revokeTargetsMax {
		return errcode.Errorf(errcode.BadParamValue, "targets must have 1 to %d entries, got %d", revokeTargetsMax, n)
	}
	before := now.UnixMilli()
	if at := request.IssuedBefore; at != nil {
		if *at > before || *at < now.Add(-revokePast).UnixMilli() {
			return errcode.Errorf(errcode.BadParamValue, "issuedBefore must be within the last hour")
		}
		before = *at
	}
	applies := now
	if request.AllowReauthMargin {
		applies = now.Add(revokeMargin)
	}
	var list []auth.Revocation
	results := make([]revocationResult, len(request.Targets))
	for i, target := range request.Targets {
		if !knownTarget(target) {
			results[i] = revocationResult{Target: target, Error: &resultError{
				Message: "the target must be clientId:…, revocationKey:… or channel:…", Code: errcode.BadRequest, StatusCode: http.StatusBadRequest,
			}}
			continue
		}
		list = append(list, auth.Revocation{KeyName: keyName, Target: target, IssuedBeforeMs: before, AppliesAtMs: applies.UnixMilli()})
		results[i] = revocationResult{Target: target, IssuedBefore: before, AppliesAt: applies.UnixMilli()}
	}
	if len(list) > 0 {
		if failure := c.cfg.Authority.Revoke(c.r.Context(), list); failure != nil {
			return c.backendError("revoke tokens", failure)
		}
	}
	if c.version < 3 {
		return c.replyDocument(http.StatusCreated, results)
	}
	return c.replyDocument(http.StatusCreated, struct {
		SuccessCount int                `json:"successCount"`
		FailureCount int                `json:"failureCount"`
		Results      []revocationResult `json:"results"`
	}{len(list), len(results) - len(list), results})
}

// mayRevoke asks for the key itself, and that its tokens can be revoked.
func (c tokenAPI) mayRevoke(keyName string) *errcode.Error {
	id, err := c.identify(c.r, c.query)
	switch {
	case err != nil:
		return err
	case id.Token != nil:
		return errcode.Errorf(errcode.BasicOnly, "revoking tokens requires an API key, not a token")
	case id.KeyName != keyName:
		return errcode.Errorf(errcode.OtherKey, "tokens can be revoked only with the key that issued them")
	}
	if key, _ := c.cfg.Keys.LookupName(keyName); !key.Revocable {
		return errcode.Errorf(errcode.NotRevocable, "tokens of this key cannot be revoked")
	}
	return nil
}

func knownTarget(target string) bool {
	const targetBytesMax = 4 << 10
	for _, prefix := range []string{auth.TargetClientID, auth.TargetRevocationKey, auth.TargetChannel} {
		if value, ok := strings.CutPrefix(target, prefix); ok {
			return value != "" && len(target) <= targetBytesMax
		}
	}
	return false
}
