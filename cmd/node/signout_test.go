package node

import (
	"net/http"
	"path/filepath"
	"testing"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/web/standing"
)

// browse sends a request as a browser does, with an optional token and cookie. It returns the status and the new cookie, if any.
func (r *running) browse(method, path, token string, cookie *http.Cookie) (int, *http.Cookie) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), method, "http://"+r.AdminAddr()+path, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if cookie != nil {
		req.AddCookie(cookie)
	}
	res, err := httpClient(r.t).Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	res.Body.Close()
	if cookies := res.Cookies(); len(cookies) > 0 {
		return res.StatusCode, cookies[0]
	}
	return res.StatusCode, nil
}

func (r *running) signIn(token string, replaced *http.Cookie) *http.Cookie {
	r.t.Helper()
	status, cookie := r.browse("POST", "/session", token, replaced)
	if status != 204 {
		r.t.Fatalf("signing in: status %d", status)
	}
	return cookie
}

func (r *running) signOut(cookie *http.Cookie, want int) {
	r.t.Helper()
	if status, _ := r.browse("DELETE", "/session", "", cookie); status != want {
		r.t.Fatalf("signing out: status %d, want %d", status, want)
	}
}

func (r *running) accepts(cookie *http.Cookie) bool {
	r.t.Helper()
	status, _ := r.browse("GET", "/cluster", "", cookie)
	if status != 200 && status != 401 {
		r.t.Fatalf("GET /cluster: status %d", status)
	}
	return status == 200
}

func closedTrio(t *testing.T) ([]config.Config, []*running) {
	cfgs := founders(t, 3)
	for i := range cfgs {
		cfgs[i].Admin = closed("").Admin
	}
	return cfgs, start(t, cfgs...)
}

func TestSignOutEndsTheSessionAtEveryNode(t *testing.T) {
	simulate(t, func(t *testing.T) {
		_, nodes := closedTrio(t)
		ended, replaced, other := nodes[0].signIn(lookToken, nil), nodes[0].signIn(lookToken, nil), nodes[0].signIn(lookToken, nil)
		for _, n := range nodes {
			if !n.accepts(ended) || !n.accepts(replaced) {
				t.Fatal("a new session is refused")
			}
		}
		nodes[1].signOut(ended, 204)
		higher := nodes[2].signIn(masterToken, replaced)
		for _, n := range nodes {
			n.until("the end of both sessions", func() bool { return !n.accepts(ended) && !n.accepts(replaced) })
			if !n.accepts(higher) || !n.accepts(other) {
				t.Error("a session has ended that nobody signed out of")
			}
		}
	})
}

func TestNodeThatStartsAloneAsksForTheToken(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfgs, nodes := closedTrio(t)
		ended, kept := nodes[0].signIn(masterToken, nil), nodes[0].signIn(masterToken, nil)
		nodes[0].signOut(ended, 204)
		for _, n := range nodes {
			n.Kill()
		}

		alone := run(t, cfgs[0])
		<-alone.Started()
		if alone.accepts(ended) || alone.accepts(kept) {
			t.Error("a node that has not read the log accepts a session")
		}
		local, localEnded := alone.signIn(masterToken, nil), alone.signIn(masterToken, nil)
		alone.signOut(localEnded, 204)
		if !alone.accepts(local) || alone.accepts(localEnded) {
			t.Error("signing in and out does not work without a quorum")
		}

		second := run(t, cfgs[1])
		for _, n := range []*running{alone, second} {
			<-n.Started()
			n.until("the return of the valid session", func() bool {
				if n.accepts(ended) || n.accepts(localEnded) {
					t.Fatal("a session is accepted after its end")
				}
				return n.accepts(kept)
			})
		}
		if !alone.accepts(local) || second.accepts(local) {
			t.Error("a session that began without a quorum is valid only at its node")
		}
	})
}

func TestSignOutWithoutAQuorumOutlastsACrash(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfgs, nodes := closedTrio(t)
		alone := nodes[0]
		ended, replaced, kept := alone.signIn(masterToken, nil), alone.signIn(lookToken, nil), alone.signIn(masterToken, nil)
		nodes[1].Kill()
		nodes[2].Kill()
		alone.until("the loss of its lease", func() bool { return alone.boot.Load().view.Standing() == standing.CutOff })
		alone.signOut(ended, 503)
		alone.signIn(masterToken, replaced)
		alone.Kill()

		for _, n := range start(t, cfgs...) {
			n.until("the end of both sessions", func() bool { return n.accepts(kept) && !n.accepts(ended) && !n.accepts(replaced) })
		}
		eventually(t, "removal of the files", func() bool {
			files, err := filepath.Glob(filepath.Join(cfgs[0].Node.DataDir, "signed-out-*"))
			return err == nil && len(files) == 0
		})
	})
}
