package control

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestSessionProof(t *testing.T) {
	a := withRoles(AnonymousNone)
	a.SignedOut, a.People = &endedSessions{}, "the-secret-of-the-client"
	here := "http://" + local("GET", "/", "").Host
	start := func(token string) (cookie, proof string) {
		w := signIn(t, a, token, here)
		return w.Result().Cookies()[0].Value, w.Header().Get(proofHeader)
	}
	send := func(method, path, cookie, proof, origin string) int {
		r := local(method, path, "")
		r.AddCookie(&http.Cookie{Name: sessionCookie, Value: cookie})
		r.Header.Set(proofHeader, proof)
		r.Header.Set("Origin", origin)
		w := request(t, a, r)
		if w.Header().Get(proofHeader) != "" {
			t.Errorf("%s %s returns a proof without a token", method, path)
		}
		return w.Code
	}
	admin, adminProof := start(adminToken)
	viewer, viewerProof := start(viewerToken)
	soon := time.Now().Add(time.Hour)
	person := newSession(a.People, "ann", soon)
	for _, c := range []struct {
		name, cookie, proof, origin string
		want                        int
	}{
		{"an admin", admin, adminProof, here, 200},
		{"a viewer", viewer, viewerProof, here, 403},
		{"only the cookie", admin, "", here, 403},
		{"only the proof", "", adminProof, here, 401},
		{"the proof of another token", admin, viewerProof, here, 403},
		{"the proof of another session", newSession(adminToken, "", soon), adminProof, here, 403},
		{"single sign-on", person, proofOf(a.People, person), here, 403},
		{"another site", admin, adminProof, "https://other.example", 403},
	} {
		if got := send("POST", "/cluster/drain", c.cookie, c.proof, c.origin); got != c.want {
			t.Errorf("%s: status %d, want %d", c.name, got, c.want)
		}
	}
	for _, method := range []string{"GET", "POST", "DELETE"} {
		send(method, SessionPath, admin, adminProof, here)
	}
	if got := send("POST", "/cluster/drain", admin, adminProof, here); got != 401 {
		t.Errorf("after signing out: status %d, want 401", got)
	}
}

func TestSigningInAgainKeepsOnlyALastingSessionOfTheSameToken(t *testing.T) {
	a := withRoles(AnonymousNone)
	later, soon := time.Now().Add(2*sessionReuse), time.Now().Add(sessionReuse/2)
	for name, c := range map[string]struct {
		cookie string
		kept   bool
	}{
		"the same token":     {newSession(adminToken, "", later), true},
		"another token":      {newSession(viewerToken, "", later), false},
		"about to expire":    {newSession(adminToken, "", soon), false},
		"an invalid session": {newSession("unknown", "", later), false},
	} {
		r := local("POST", SessionPath, "")
		r.Header.Set("Authorization", "Bearer "+adminToken)
		r.AddCookie(&http.Cookie{Name: sessionCookie, Value: c.cookie})
		w := request(t, a, r)
		got := w.Result().Cookies()[0]
		renewed := got.MaxAge == int(sessionLength/time.Second)
		if kept := got.Value == c.cookie; kept != c.kept || renewed == c.kept {
			t.Errorf("%s: kept is %v with a lifetime of %d s, want %v", name, kept, got.MaxAge, c.kept)
		}
		if w.Header().Get(proofHeader) != proofOf(adminToken, got.Value) {
			t.Errorf("%s: the proof does not belong to the cookie", name)
		}
	}
}

func TestSigningInRightAfterSigningOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // time stands still
		a := withRoles(AnonymousNone)
		a.SignedOut, a.People = &endedSessions{}, "the-secret-of-the-client"
		for name, start := range map[string]func() *httptest.ResponseRecorder{
			"a token": func() *httptest.ResponseRecorder { return signIn(t, a, adminToken, "") },
			"single sign-on": func() *httptest.ResponseRecorder {
				w := httptest.NewRecorder()
				a.SignInPerson(w, "ann", false)
				return w
			},
		} {
			for i := range 3 {
				r := local("DELETE", SessionPath, "")
				r.AddCookie(start().Result().Cookies()[0])
				if _, err := a.Check(r); err != nil {
					t.Errorf("%s: session %d is refused: %v", name, i, err)
				}
				request(t, a, r)
				if _, err := a.Check(r); err == nil {
					t.Errorf("%s: session %d is valid after signing out", name, i)
				}
			}
		}
	})
}
