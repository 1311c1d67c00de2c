// Package rotation picks up CA certificates and public keys that are replaced on disk. Tools that rotate them, such as the kubelet for
// a mounted Secret, send no signal to the process.
package rotation

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/egress"
)

// Interval is how often a node checks the files.
const Interval = 10 * time.Second

// Files lists the CA files and key files that the issuers and rules of apps name. Client certificates are not among them, because
// each connection reads those again.
func Files(apps []config.App) (paths []string) {
	for _, app := range apps {
		for _, issuer := range app.Issuers {
			paths = append(paths, issuer.KeysFile, issuer.TLS.CAFile)
		}
		for _, rule := range app.Rules {
			paths = append(paths, rule.Target.TLS.CAFile)
		}
	}
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" })
}

// Watcher detects changes in the content of files. The zero value is ready. It is not safe for concurrent use.
type Watcher struct{ digests map[string][sha256.Size]byte }

// Changed reports whether one of the files differs from what the previous call saw. A readable file that is new to the watcher
// counts as changed, because it may have been replaced since the caller read it. Files that cannot be read are skipped.
func (w *Watcher) Changed(paths []string) (changed bool) {
	digests := map[string][sha256.Size]byte{}
	for _, path := range paths {
		if _, done := digests[path]; done {
			continue
		}
		if content, ok := readRegular(path); ok {
			digests[path] = sha256.Sum256(content)
			changed = changed || digests[path] != w.digests[path]
		}
	}
	w.digests = digests
	return changed
}

// readRegular does not open pipes, which would block.
func readRegular(path string) ([]byte, bool) {
	path, err := config.ExpandHome(path)
	if err != nil {
		return nil, false
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil, false
	}
	content, err := os.ReadFile(path)
	return content, err == nil
}

// DialFunc is the type of http.Transport.DialTLSContext.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// DialTLS returns a dialer that reads the CA file again for each connection. While that file is unusable, the last good one applies.
func DialTLS(settings config.TLS, dial func(ctx context.Context, addr string) (net.Conn, error)) (DialFunc, error) {
	first, err := settings.Config()
	if err != nil {
		return nil, err
	}
	if first == nil {
		first = &tls.Config{}
	}
	var latest atomic.Pointer[tls.Config] // the source of RootCAs
	latest.Store(first)
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		if fresh, err := (config.TLS{CAFile: settings.CAFile}).Config(); err == nil && fresh != nil {
			latest.Store(fresh)
		}
		c := first.Clone()
		c.RootCAs = latest.Load().RootCAs
		if c.ServerName == "" {
			c.ServerName, _, _ = net.SplitHostPort(addr) // the handshake refuses an empty name
		}
		raw, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, egress.ConnectTimeout)
		defer cancel()
		conn := tls.Client(raw, c)
		if err := conn.HandshakeContext(ctx); err != nil {
			raw.Close()
			return nil, err
		}
		return conn, nil
	}, nil
}
