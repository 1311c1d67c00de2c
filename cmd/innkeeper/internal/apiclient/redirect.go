package apiclient

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"innkeeper/transport/certs"
)

// redirectsMax bounds how often a request is sent on. Leadership may change meanwhile, though not for long.
const redirectsMax = 3

// toLeader has a client of admin APIs follow redirects: what only the leader can do is answered with the leader's address. That is
// another host, from which net/http keeps what authorizes a request; here it is of the same cluster and takes the same tokens. They
// do not go along out of TLS: then the error is the node's response, which names the address.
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

// doAdmin makes a request to an admin API, in a cluster where only some nodes may use TLS.
func (s Client) doAdmin(r *http.Request) (*http.Response, error) {
	res, err := s.HTTP.Do(r)
	if e, ok := errors.AsType[*url.Error](err); ok && strings.Contains(e.Error(), plainServer) {
		if to, bad := url.Parse(e.URL); bad == nil && (s.Discovered || to.Host != r.URL.Host) {
			return nil, &PlainNode{to.Host}
		}
	}
	if err != nil || res.StatusCode != http.StatusBadRequest || res.Request.URL.Scheme != "http" || !s.Discovered && res.Request.URL.Host == r.URL.Host {
		return res, err
	}
	// A node names others by the way in which it was asked itself. While admin_tls is introduced node by node, they may differ in it.
	said, err := io.ReadAll(io.LimitReader(res.Body, MaxResponseBytes))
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
	return s.HTTP.Do(again)
}

// plainServer is what net/http says of a server without TLS that it was to speak TLS with.
const plainServer = "server gave HTTP response to HTTPS client"

// PlainNode reports that a node with TLS referred to one without TLS. The request is not sent there, because that would expose the token.
type PlainNode struct{ host string }

func (e *PlainNode) Error() string {
	return fmt.Sprintf("the leader serves its admin API at %s without TLS\nset node.admin_tls on that node, or ask it with --admin http://%[1]s, which sends the token unencrypted", e.host)
}
