// Package findings keeps the findings of one node for the status: those of its configuration, and those that only requests reveal.
package findings

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin"
)

const (
	// listed limits the findings of the configuration that a node reports to the others.
	listed = 50
	// shownFor is how long a finding is reported after the last request that revealed it, which is recorded to within renewedAfter.
	shownFor, renewedAfter = time.Hour, time.Minute
)

// Log writes findings to the log.
func Log(log *slog.Logger, list ...config.Problem) {
	for _, p := range list {
		attributes := []any{"setting", p.Key, "reason", p.Text}
		if p.From != "" {
			attributes = append(attributes, "from", p.From)
		}
		log.Warn("check this setting", attributes...)
	}
}

// Set is safe for concurrent use.
type Set struct {
	Logger *slog.Logger
	// Configured returns the findings of the latest configuration.
	Configured func() []config.Problem

	proxy, channelLimit atomic.Pointer[sighting]
}

type sighting struct {
	at      time.Time
	finding config.Problem
}

func (s *sighting) within(d time.Duration) bool { return s != nil && time.Since(s.at) < d }

// UntrustedProxy records that a peer has sent a client's address in a header that the node ignores. Any client can do that, so the
// finding leaves the decision to the operator.
func (s *Set) UntrustedProxy(remote, header string) {
	s.noteProxy("node.trusted_proxies", "does not include %s, whose header %s is therefore ignored; if that is your proxy, all its clients share "+
		"one address and its limits, so add it, or on a hosting platform set node.client_address_header", remote, header)
}

// MissingHeader records that a trusted proxy has forwarded a request without the header that should have the client's address.
func (s *Set) MissingHeader(remote, header string) {
	s.noteProxy("node.client_address_header", "is not sent by the proxy %s, so the limits per address do not apply to its clients; "+
		"replace %s with the header in which that proxy reports them", remote, header)
}

// noteProxy records a finding whose format takes a peer's address and a header.
func (s *Set) noteProxy(setting, format, remote, header string) {
	s.note(&s.proxy, func() config.Problem {
		peer, _, _ := net.SplitHostPort(remote)
		return config.Problem{Kind: config.KindClientAddress, Key: setting, Text: fmt.Sprintf(format, peer, header)}
	})
}

// ChannelLimitReached records that a connection was refused a channel. Pusher has no such limit, so its applications rarely handle the error.
func (s *Set) ChannelLimitReached(setting, app string, limit int) {
	s.note(&s.channelLimit, func() config.Problem {
		return config.Problem{Kind: config.KindChannelLimit, Key: setting, Text: fmt.Sprintf(
			"is %d, and a connection of the app %s was refused further subscriptions; raise it, or make clients unsubscribe from unused channels", limit, app)}
	})
}

// note renews a sighting, and logs it unless the status already shows one.
func (s *Set) note(latest *atomic.Pointer[sighting], describe func() config.Problem) {
	last := latest.Load()
	if last.within(renewedAfter) {
		return
	}
	next := &sighting{time.Now(), describe()}
	recorded := latest.CompareAndSwap(last, next)
	if recorded && !last.within(shownFor) {
		Log(s.Logger, next.finding)
	}
}

// List returns the findings for the status. Those with a kind come first, so that the limit does not hide them.
func (s *Set) List() []admin.Finding {
	problems := s.Configured()
	for _, last := range []*sighting{s.channelLimit.Load(), s.proxy.Load()} {
		if last.within(shownFor) {
			problems = slices.Concat([]config.Problem{last.finding}, problems)
		}
	}
	var warnings, notes []admin.Finding
	for _, p := range problems {
		f := admin.Finding{Kind: cmp.Or(p.Kind, "setting"), Severity: admin.Info, Setting: p.Key, Text: p.Text}
		if p.From != "" {
			f.Setting += " (" + p.From + ")"
		}
		if p.Kind == "" {
			notes = append(notes, f)
			continue
		}
		f.Severity = admin.Warning
		warnings = append(warnings, f)
	}
	list := append(warnings, notes...)
	if len(list) > listed {
		list = append(list[:listed], admin.Finding{
			Kind: "more", Severity: admin.Info, Setting: "configuration", Text: fmt.Sprintf("has %d findings in total; the node's log lists all of them", len(list)),
		})
	}
	return list
}
