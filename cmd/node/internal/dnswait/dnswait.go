// Package dnswait waits for the names in a node's own addresses. Orchestrators start a container before, or while, its name gets known, so
// the node waits for them as it does for the nodes to join.
package dnswait

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cmd/internal/neterr"
)

const (
	every = 500 * time.Millisecond // between attempts
	again = time.Minute            // between log lines about them
)

// Error says which of the node's own names do not stand for an address of this machine.
type Error struct {
	since time.Time // when the first of them could not be used
	names []name
}

// name is an address whose host is a name that cannot be used.
type name struct {
	addr   string
	err    error
	listen func(addr string) (net.Listener, error)
}

// Add notes that an address could not be used, if that may pass by itself. listen tries again; nil: nobody listens there, and the name only
// has to resolve.
func (e *Error) Add(addr string, err error, listen func(addr string) (net.Listener, error)) bool {
	if !passing(addr, err) {
		return false
	}
	if len(e.names) == 0 {
		e.since = time.Now()
	}
	e.names = append(e.names, name{addr, err, listen})
	return true
}

// Len is how many there are.
func (e *Error) Len() int { return len(e.names) }

func (e *Error) Error() string {
	return fmt.Sprintf("waiting since %s until this node's advertised host names resolve: %s", e.since.UTC().Format(time.RFC3339), e.reason())
}

func (e *Error) reason() string {
	var all []string
	for _, n := range e.names {
		all = append(all, n.err.Error())
	}
	return strings.Join(all, "; ")
}

func (e *Error) addrs() string {
	var all []string
	for _, n := range e.names {
		all = append(all, n.addr)
	}
	return strings.Join(all, ", ")
}

func (n *name) try(ctx context.Context) error {
	host, _, err := net.SplitHostPort(n.addr)
	if err == nil {
		_, err = net.DefaultResolver.LookupHost(ctx, host)
	}
	if err != nil || n.listen == nil {
		return err
	}
	l, err := n.listen(n.addr)
	if err == nil {
		l.Close()
	}
	return err
}

// passing says whether err, which came of using addr, may pass by itself: its host is a name without an address, or with that
// of another machine, as the name of a pod may have while the address of the pod before it is remembered.
func passing(addr string, err error) bool {
	host, _, split := net.SplitHostPort(addr)
	if split != nil || host == "" || net.ParseIP(host) != nil {
		return false
	}
	_, unresolved := errors.AsType[*net.DNSError](err)
	return unresolved || errors.Is(err, neterr.AddrNotAvailable)
}

// Wait returns true when all names can be used, or fail in a way that is not the name's fault, and false when ctx ends.
func (e *Error) Wait(ctx context.Context, log *slog.Logger) bool {
	for told := (time.Time{}); ; {
		if time.Since(told) >= again {
			told = time.Now()
			log.Warn("waiting for this node's advertised host names to resolve", "names", e.addrs(), "since", e.since, "reason", e.reason())
		}
		if !sleep.For(ctx, every) {
			return false
		}
		missing := slices.ContainsFunc(e.names, func(n name) bool { return passing(n.addr, n.try(ctx)) })
		if ctx.Err() != nil {
			return false
		}
		if !missing {
			log.Info("this node's advertised host names resolve", "names", e.addrs(), "waited", time.Since(e.since).Round(time.Millisecond))
			return true
		}
	}
}

// ServeHTTP is the admin API of a node that waits: GET /healthz as ever, everything else is answered as GET /readyz is.
func (e *Error) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status, body := http.StatusServiceUnavailable, map[string]any{"ready": false, "reasons": []string{e.Error()}}
	if r.URL.Path == "/healthz" {
		status, body = http.StatusOK, map[string]any{"alive": true}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
}
