package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/certs"
)

// operatorFlags are what commands take that ask the admin API. Nodes with admin.tokens or admin.access want a token for what changes
// something, and with admin.anonymous also for what is read.
type operatorFlags struct {
	trustFlags
	Admin string `default:"127.0.0.1:8180" placeholder:"HOST:PORT" group:"which" help:"Admin address of any node; also as $INNKEEPER_ADMIN. Default: ${default}."`
	Token string `placeholder:"TOKEN" group:"which" help:"Admin token from admin.tokens or admin.access. Other local users can see flags, so prefer INNKEEPER_ADMIN_TOKEN or INNKEEPER_ADMIN_TOKEN_FILE."`
}

// open is a node that requests to read show the token to, if there is one that can be read.
func (f operatorFlags) open(w world, flag, text string) (remote, error) {
	base, err := f.trustFlags.open(w, flag, text)
	if err == nil {
		base.token, _ = f.token(w)
	}
	return base, err
}

// token is the given one, "" when there is none: of the flag, the variable, or the file that the variable with _FILE names.
func (f operatorFlags) token(w world) (string, error) {
	token, name := cmp.Or(f.Token, w.variable(config.TokenEnv)), config.TokenEnv+config.FileSuffix
	path := w.variable(name)
	if token != "" || path == "" {
		return token, nil
	}
	token, err := config.ReadSecret(path)
	if err != nil {
		return "", fmt.Errorf("variable %s: %w", name, err)
	}
	return token, nil
}

// redirectsMax bounds how often a request is sent on. Leadership may change meanwhile, though not for long.
const redirectsMax = 3

// toLeader has a client of admin APIs follow redirects: what only the leader can do is answered with the leader's address. That is
// another host, from which net/http keeps what authorizes a request; here it is of the same cluster and takes the same tokens. They
// do not go along out of TLS: then the answer is what the node said, which names the address.
func toLeader(r *http.Request, via []*http.Request) error {
	first := via[0]
	token := first.Header.Get("Authorization")
	if len(via) > redirectsMax || token != "" && first.URL.Scheme == "https" && r.URL.Scheme != "https" {
		return http.ErrUseLastResponse
	}
	if token != "" && r.Response.StatusCode == http.StatusTemporaryRedirect {
		r.Header.Set("Authorization", token)
	}
	return nil
}

// do makes a request to an admin API, with a token if there is one.
func (s remote) do(r *http.Request, token string) (*http.Response, error) {
	if token = cmp.Or(token, s.token); token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := s.http.Do(r)
	if e, ok := errors.AsType[*url.Error](err); ok && strings.Contains(e.Error(), plainServer) {
		if to, bad := url.Parse(e.URL); bad == nil && (s.found || to.Host != r.URL.Host) {
			return nil, &plainNode{to.Host}
		}
	}
	if err != nil || res.StatusCode != http.StatusBadRequest || res.Request.URL.Scheme != "http" || !s.found && res.Request.URL.Host == r.URL.Host {
		return res, err
	}
	// A node names others by the way in which it was asked itself. While admin_tls is introduced node by node, they may differ in it.
	said, err := io.ReadAll(io.LimitReader(res.Body, answerMax))
	res.Body.Close()
	if err != nil || !bytes.Contains(said, []byte(certs.TLSOnly)) {
		res.Body = io.NopCloser(bytes.NewReader(said))
		return res, err
	}
	again := r.Clone(r.Context())
	again.URL = new(*res.Request.URL)
	again.URL.Scheme, again.Host = "https", ""
	if r.GetBody != nil {
		if again.Body, err = r.GetBody(); err != nil {
			return nil, err
		}
	}
	return s.http.Do(again)
}

// plainServer is what net/http says of a server without TLS that it was to speak TLS with.
const plainServer = "server gave HTTP response to HTTPS client"

// plainNode is a node without TLS that another one, with TLS, has named. It is not asked: a token must not leave TLS unnoticed.
type plainNode struct{ host string }

func (e *plainNode) Error() string {
	return fmt.Sprintf("the leader serves its admin API at %s without TLS, as versions without node.admin_tls do\nupgrade that node first, or ask it with --admin http://%[1]s, which sends the token unencrypted", e.host)
}
