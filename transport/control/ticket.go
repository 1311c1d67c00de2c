package control

import (
	"crypto/rand"
	"crypto/sha256"
	"maps"
	"net/http"
	"sync"
	"time"

	"innkeeper/transport/errcode"
)

const (
	// TicketsPath is where a command exchanges its token for a ticket.
	TicketsPath = "/sign-in-tickets"
	// TicketLifetime is how long a ticket can be redeemed.
	TicketLifetime = 5 * time.Minute

	maxTickets = 100 // for each token
)

// Tickets holds single-use values that sign a browser in to one node. A link contains a ticket instead of the token, because browsers and
// terminals keep a history. The zero value is ready to use.
type Tickets struct {
	mu     sync.Mutex
	issued map[[sha256.Size]byte]ticket
}

type ticket struct {
	token   string
	expires time.Time
}

// Issue returns the handler of TicketsPath, which Guard must precede. The ticket is empty if the request was admitted without a token.
func (t *Tickets) Issue(access *Access) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		value := ""
		if token := TokenOf(r); token != "" && access.HasTokens() {
			value = rand.Text()
			if !t.add(value, token, time.Now()) {
				Refuse(w, &Error{Status: http.StatusTooManyRequests, Code: errcode.RateSystem,
					Message: "this token has too many unused sign-in links; use one, or wait until they expire"})
				return
			}
		}
		Reply(w, http.StatusOK, map[string]string{"ticket": value})
	}
}

func (t *Tickets) add(value, token string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.issued, func(_ [sha256.Size]byte, old ticket) bool { return now.After(old.expires) })
	unused := 0
	for _, other := range t.issued {
		if other.token == token {
			unused++
		}
	}
	if unused >= maxTickets {
		return false
	}
	if t.issued == nil {
		t.issued = map[[sha256.Size]byte]ticket{}
	}
	t.issued[sha256.Sum256([]byte(value))] = ticket{token, now.Add(TicketLifetime)}
	return true
}

func (t *Tickets) take(value string, now time.Time) (token string, valid bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := sha256.Sum256([]byte(value))
	found, valid := t.issued[key]
	delete(t.issued, key)
	return found.token, valid && !now.After(found.expires)
}

// Redeem replaces the ticket of a sign-in request with the token for which it was issued. next checks that token like any other.
func (t *Tickets) Redeem(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signsIn := r.URL.Path == SessionPath && r.Method == http.MethodPost
		if signsIn && r.PostFormValue("ticket") != "" {
			token, valid := t.take(r.PostFormValue("ticket"), time.Now())
			if !valid {
				Refuse(w, &Error{Status: http.StatusForbidden, Code: 40300,
					Message: "the link has expired, was already used or belongs to another node; for a new one, run: innkeeper dashboard"})
				return
			}
			r = r.Clone(r.Context())
			r.Header.Set("Authorization", "Bearer "+token)
		}
		next.ServeHTTP(w, r)
	})
}
