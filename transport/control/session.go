package control

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// SessionPath is where browsers sign in and out. The cookie has no Path, so that browsers send it with all requests next to this
// one, also below the prefix of a proxy.
const SessionPath = "/session"

const (
	sessionCookie = "innkeeper_session"
	sessionLength = 12 * time.Hour
	sessionReuse  = time.Hour // signing in replaces a session that has less time left
	sessionForm   = 4 << 10   // bytes of a request
)

// A session is the time of its end, the name of a person who has signed in without a token, and an HMAC of both. Its key is the token,
// or Access.People. So every node with this key accepts it, none has to keep it, and it ends when the key is removed.
func newSession(key, person string, end time.Time) string {
	text := strconv.FormatInt(end.Unix(), 10) + "." + base64.RawURLEncoding.EncodeToString([]byte(person))
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte("innkeeper dashboard session " + text))
	return text + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// proofHeader carries the proof of a session: in the response to signing in, and in the requests of the dashboard.
const proofHeader = "Innkeeper-Session-Proof"

// proofOf returns the CSRF token of a session. It cannot be derived from the cookie, which browsers also send to other ports of the host.
func proofOf(token, cookie string) string {
	mac := hmac.New(sha256.New, []byte(token))
	mac.Write([]byte("innkeeper-session-proof " + cookie))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// SignedOut knows the sessions that somebody has signed out of, for all nodes. They are named by a hash.
type SignedOut interface {
	Has(session string) bool
	// Add ends a session, which would end by itself at a time.
	Add(ctx context.Context, session string, until time.Time) error
}

// lookEvery is how often it is found out whether the one who looks has signed out.
const lookEvery = 5 * time.Second

// watch cancels a request when its session is ended. The function that it returns ends that, and waits for it.
func (a *Access) watch(ctx context.Context, cancel func(), session string) (end func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(lookEvery)
		defer tick.Stop()
		for !a.SignedOut.Has(session) {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
		cancel()
	}()
	return func() {
		cancel()
		<-done
	}
}

// nameOf is what a session is known by without its cookie.
func nameOf(cookie string) string {
	sum := sha256.Sum256([]byte(cookie))
	return hex.EncodeToString(sum[:16])
}

// session is who has signed in with a browser. The cookie alone only reads, because browsers send cookies without being asked to.
// Together with its proof, it has the role of the token.
func (a *Access) session(r *http.Request, now time.Time) (Identity, bool) {
	for _, cookie := range r.CookiesNamed(sessionCookie) {
		person, end, current := a.parseSession(cookie.Value, now)
		if !current {
			continue
		}
		signer, valid := a.signerOf(cookie.Value, person, end)
		if !valid {
			continue
		}
		who := Identity{Name: signer.Name, Role: Viewer, Until: end, session: nameOf(cookie.Value)}
		who.proven = person == "" && hmac.Equal([]byte(proofOf(signer.Token, cookie.Value)), []byte(r.Header.Get(proofHeader)))
		if who.proven {
			who.Role = signer.Role
		}
		return who, true
	}
	return Identity{}, false
}

// parseSession reads a cookie without verifying it. current is false if it is malformed, has expired or was signed out.
func (a *Access) parseSession(cookie string, now time.Time) (person string, end time.Time, current bool) {
	text, rest, _ := strings.Cut(cookie, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	decoded, _ := base64.RawURLEncoding.DecodeString(encoded)
	unix, err := strconv.ParseInt(text, 10, 64)
	end = time.Unix(unix, 0)
	inTime := now.Before(end) && !end.After(now.Add(sessionLength+time.Minute))
	return string(decoded), end, err == nil && inTime && !a.signedOut(cookie)
}

func (a *Access) signedOut(cookie string) bool {
	return a.SignedOut != nil && a.SignedOut.Has(nameOf(cookie))
}

// signerOf returns the credential that has signed a cookie. For a person, its token is Access.People.
func (a *Access) signerOf(cookie, person string, end time.Time) (Credential, bool) {
	candidates := a.credentials()
	if person != "" {
		candidates = []Credential{{Name: person, Role: Viewer, Token: a.People}}
	}
	for _, known := range candidates {
		if known.Token != "" && hmac.Equal([]byte(newSession(known.Token, person, end)), []byte(cookie)) {
			return known, true
		}
	}
	return Credential{}, false
}

// SessionAttempts yields each session cookie of a request that has not expired, and the secret that has signed it, or "" if none has.
// Anyone can sign a cookie with a guessed token, so the limit on guesses must count them.
func (a *Access) SessionAttempts(r *http.Request) iter.Seq2[string, string] {
	return func(yield func(cookie, secret string) bool) {
		for _, cookie := range r.CookiesNamed(sessionCookie) {
			// A cookie that ends too late is counted as well, because it can become current before the handler verifies it.
			now := a.Clock.Now()
			person, end, _ := a.parseSession(cookie.Value, now)
			if !now.Before(end) {
				continue
			}
			signer, _ := a.signerOf(cookie.Value, person, end)
			if !yield(cookie.Value, signer.Token) {
				return
			}
		}
	}
}

// WithoutSessions returns a copy of a request that has all its cookies except those of sessions.
func WithoutSessions(r *http.Request) *http.Request {
	stripped := r.Clone(r.Context())
	stripped.Header.Del("Cookie")
	for _, cookie := range r.Cookies() {
		if cookie.Name != sessionCookie {
			stripped.AddCookie(cookie)
		}
	}
	return stripped
}

// startSession returns the cookie of a new session. Cookies differ only in their second of expiry, so it ends earlier if the same cookie
// was just signed out.
func (a *Access) startSession(key, person string) string {
	end := a.Clock.Now().Add(sessionLength)
	for a.signedOut(newSession(key, person, end)) {
		end = end.Add(-time.Second)
	}
	return newSession(key, person, end)
}

// Session is the handler of SessionPath. POST with a token, in a form or as a Bearer token, signs in, DELETE signs out, and GET says
// who is signed in and whether the dashboard may be read.
func (a *Access) Session(w http.ResponseWriter, r *http.Request) {
	if http.NewCrossOriginProtection().Check(r) != nil {
		Refuse(w, &Error{Status: http.StatusForbidden, Code: 40300,
			Message: "cross-origin sign-in is not allowed; a proxy in front of this node must forward the Host header or serve https"})
		return
	}
	value, age := "", -time.Second
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		who, _ := a.session(r, a.Clock.Now())
		Reply(w, http.StatusOK, map[string]any{"name": who.Name, "reads": a.MayRead(r), "signOn": a.SignOn,
			"role": a.roleOf(r).String(), "tokens": a.HasTokens()})
		return
	case http.MethodPost:
		who, err := a.Check(r)
		if err != nil {
			Answer(w, nil, err)
			return
		}
		token := TokenOf(r)
		if token == "" || !a.HasTokens() {
			Refuse(w, &Error{Status: http.StatusBadRequest, Code: 40000, Message: "there is no need to sign in: " + who.Name + " may read the dashboard"})
			return
		}
		value, age = a.sessionFor(r, token)
		w.Header().Set(proofHeader, proofOf(token, value))
	case http.MethodDelete:
		// The browser forgets the session in any case. Another copy of the cookie is of no use any more, either.
		if who, ok := a.session(r, a.Clock.Now()); ok && a.SignedOut != nil {
			if err := a.SignedOut.Add(r.Context(), who.session, who.Until); err != nil {
				setSession(w, "", age, r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https://"))
				Refuse(w, &Error{Status: http.StatusServiceUnavailable, Code: 50003, Message: fmt.Sprintf(
					"this browser is signed out, but the cluster could not record it: a copy of its cookie is valid until %s (%v)", who.Until.UTC().Format(time.RFC3339), err)})
				return
			}
		}
	default:
		w.Header().Set("Allow", "GET, HEAD, POST, DELETE")
		Refuse(w, &Error{Status: http.StatusMethodNotAllowed, Code: 40500, Message: "method " + r.Method + " is not allowed on " + SessionPath + "; use POST to sign in and DELETE to sign out"})
		return
	}
	setSession(w, value, age, r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https://")) // TLS may end at a proxy
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusNoContent)
}

// sessionFor returns the cookie for signing in with a token, and its lifetime. It keeps a session of the same token: all ports of a host
// share the cookie but store their own proofs, so a new cookie would invalidate the proofs for the other nodes on that host.
func (a *Access) sessionFor(r *http.Request, token string) (cookie string, age time.Duration) {
	now := a.Clock.Now()
	current, signedIn := a.session(r, now)
	cookie, age = newSession(token, "", current.Until), current.Until.Sub(now)
	sameToken := signedIn && current.session == nameOf(cookie)
	if sameToken && age >= sessionReuse {
		return cookie, age
	}
	return a.startSession(token, ""), sessionLength
}

// roleOf returns the role of a request, which is zero without valid credentials.
func (a *Access) roleOf(r *http.Request) Role {
	who, err := a.Check(r)
	if err != nil {
		return 0
	}
	return who.Role
}

func setSession(w http.ResponseWriter, value string, age time.Duration, secure bool) {
	http.SetCookie(w, &http.Cookie{Name: sessionCookie, Value: value, MaxAge: int(age / time.Second), HttpOnly: true,
		SameSite: http.SameSiteStrictMode, Secure: secure})
}

// SignInPerson signs in a person whom an identity provider has named. The request must be next to SessionPath.
func (a *Access) SignInPerson(w http.ResponseWriter, name string, secure bool) {
	setSession(w, a.startSession(a.People, name), sessionLength, secure)
}

// Limit bounds what is read of requests to sign in. It belongs before whatever asks for their token.
func Limit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == SessionPath {
			r.Body = http.MaxBytesReader(w, r.Body, sessionForm)
		}
		next.ServeHTTP(w, r)
	})
}
