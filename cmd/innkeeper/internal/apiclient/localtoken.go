package apiclient

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/control"
)

// localTokens authenticates requests with the token that a node on this machine has generated; see control.LocalToken. Each request
// has its own challenge, because a redirect can lead to another node, and another process can take the port of a stopped one.
type localTokens struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (t localTokens) RoundTrip(r *http.Request) (*http.Response, error) {
	var node netip.AddrPort
	trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		node, _ = netip.ParseAddrPort(c.Conn.RemoteAddr().String()) // an invalid address matches no proof
	}}
	challenge := rand.Text()
	first := r.Clone(httptrace.WithClientTrace(r.Context(), trace))
	first.Header.Set(control.ChallengeHeader, challenge)
	res, err := t.Transport.RoundTrip(first)
	if err != nil {
		return nil, err
	}
	// With admin.anonymous: viewer, a read succeeds without the token, but shows less.
	repeatable := res.StatusCode == http.StatusUnauthorized || r.Method == http.MethodGet
	token, _ := readLocalToken(res) // explainAdminToken reports the error
	proof := control.TokenProof(token, challenge, node)
	proven := token != "" && hmac.Equal([]byte(proof), []byte(res.Header.Get(control.TokenProofHeader)))
	if !repeatable || !proven {
		return res, nil
	}
	res.Body.Close()
	return t.repeat(r, token, node)
}

// repeat sends a request with a token to the address that has proved to know it. The host name could resolve to another one by now.
func (t localTokens) repeat(r *http.Request, token string, node netip.AddrPort) (_ *http.Response, err error) {
	again := r.Clone(r.Context())
	again.Header.Set("Authorization", "Bearer "+token)
	if r.GetBody != nil {
		again.Body, err = r.GetBody()
		if err != nil {
			return nil, err
		}
	}
	pinned := t.Clone()
	pinned.Proxy, pinned.DisableKeepAlives = nil, true
	pinned.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return t.DialContext(ctx, network, node.String())
	}
	return pinned.RoundTrip(again)
}

// readLocalToken reads the file that a response names. The sender is not authenticated yet, so it must not be able to name any other file.
func readLocalToken(res *http.Response) (string, error) {
	path, _ := url.PathUnescape(res.Header.Get(control.TokenFileHeader)) // "" if it is malformed
	onLocalDisk := filepath.IsAbs(path) && len(filepath.VolumeName(path)) <= len("C:")
	if !onLocalDisk || filepath.Base(path) != control.TokenFileName {
		return "", fs.ErrNotExist
	}
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", fs.ErrNotExist
	}
	f, err := os.Open(path) // unlike that of ReadSecret, its error has the cause
	if err != nil {
		return "", err
	}
	f.Close()
	return config.ReadSecret(path)
}

// explainLocalToken returns the remedy if this user cannot read the token of a node on this machine, and otherwise "".
func explainLocalToken(res *http.Response) string {
	_, err := readLocalToken(res)
	denied, ok := errors.AsType[*fs.PathError](err)
	if !ok || !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	return fmt.Sprintf("no token: this user cannot read the node's admin token in %q; run the command with sudo or as the node's user", denied.Path)
}
