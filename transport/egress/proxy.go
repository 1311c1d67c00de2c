package egress

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"time"
)

const (
	// tunnelAge is how long a tunnel is used if the proxy resolves its name, because the node then cannot see the address change.
	tunnelAge = 15 * time.Second
	// maxProxyHeader limits the proxy's response.
	maxProxyHeader = 16 << 10
)

// Proxy is an HTTP proxy that supports CONNECT.
type Proxy struct {
	addr          string // host:port
	authorization string // the value of Proxy-Authorization; may be empty
}

// ParseProxy parses http://[USER:PASSWORD@]HOST[:PORT]. Errors do not quote the URL, which can contain a password.
func ParseProxy(text string) (*Proxy, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" || u.Hostname() == "" || u.Path != "" && u.Path != "/" || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("it must look like http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded")
	}
	port := cmp.Or(u.Port(), "80")
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return nil, errors.New("its port must be from 1 to 65535")
	}
	p := &Proxy{addr: net.JoinHostPort(u.Hostname(), port)}
	if u.User != nil {
		password, _ := u.User.Password()
		p.authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password))
	}
	return p, nil
}

// dialNameAtProxy leaves the lookup to the proxy.
func (d *Dialer) dialNameAtProxy(ctx context.Context, to destination) (net.Conn, error) {
	if !isHostName(to.host) {
		return nil, fmt.Errorf("%q is neither a host name nor an IP address in standard notation", to.host)
	}
	limited, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if err := d.checkListeners(limited, to, netip.Addr{}); err != nil {
		return nil, err
	}
	raw, err := d.tunnel(limited, net.JoinHostPort(to.host, to.port))
	if err != nil {
		return nil, err
	}
	c := d.newConn(ctx, raw)
	d.mu.Lock()
	defer d.mu.Unlock()
	c.timer = time.AfterFunc(tunnelAge, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		c.retire()
	})
	return c, nil
}

// tunnel connects to addr through the proxy.
func (d *Dialer) tunnel(ctx context.Context, addr string) (net.Conn, error) {
	p := d.cfg.Proxy
	_, port, _ := net.SplitHostPort(addr)
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return nil, fmt.Errorf("the port %q is not a number", port)
	}
	proxy := destination{trusted: true, isProxy: true}
	proxy.host, proxy.port, _ = net.SplitHostPort(p.addr) // ParseProxy has joined them
	raw, err := d.dial(ctx, proxy, nil)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to the proxy %s: %w", p.addr, err)
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	tunnel, err := p.connect(raw, addr)
	if !stop() {
		err = fmt.Errorf("no response: %w", ctx.Err())
	}
	if err != nil {
		raw.Close()
		return nil, fmt.Errorf("the proxy %s did not connect to %s: %w", p.addr, addr, err)
	}
	return tunnel, nil
}

func (p *Proxy) connect(raw net.Conn, addr string) (net.Conn, error) {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: addr}, Host: addr, Header: http.Header{"User-Agent": {"innkeeper"}}}
	if p.authorization != "" {
		request.Header.Set("Proxy-Authorization", p.authorization)
	}
	if err := request.Write(raw); err != nil {
		return nil, err
	}
	reader := bufio.NewReader(io.LimitReader(raw, maxProxyHeader))
	response, err := http.ReadResponse(reader, request) // its body is the tunnel, so it is neither read nor closed
	if err != nil {
		return nil, err
	}
	switch status := response.StatusCode; {
	case status == http.StatusProxyAuthRequired:
		return nil, errors.New("status 407; check the user and the password in outbound.proxy")
	case status == http.StatusForbidden, status == http.StatusMethodNotAllowed:
		return nil, fmt.Errorf("status %d; allow CONNECT to this port in the proxy, and set outbound.proxy_resolves if it allows only host names", status)
	case status/100 != 2:
		return nil, fmt.Errorf("status %d", status)
	}
	if early, _ := reader.Peek(reader.Buffered()); len(early) > 0 { // in some protocols, such as NATS, the server speaks first
		return &prefixedConn{raw, io.MultiReader(bytes.NewReader(early), raw)}, nil
	}
	return raw, nil
}

// prefixedConn first returns the bytes that arrived with the proxy's response.
type prefixedConn struct {
	net.Conn
	reader io.Reader
}

func (c *prefixedConn) Read(p []byte) (int, error)  { return c.reader.Read(p) }
func (c *prefixedConn) SetLinger(seconds int) error { return setLinger(c.Conn, seconds) }
