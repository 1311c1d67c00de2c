package egress

import (
	"context"
	"net"
	"strings"
	"sync"

	"golang.org/x/net/dns/dnsmessage"
)

// Observed returns a resolver like r whose lookups tell the Dialer which of their queries have failed.
//
// Go's resolver hides that. It returns the addresses of one family if the other one fails, continues with the next search domain, and
// can report "no such host" after a failure. Its StrictErrors option misses some failures, such as REFUSED, and makes a name unusable if
// a server never answers AAAA queries. The system resolvers of macOS, Windows and cgo builds are not observed.
//
// The messages are parsed by x/net/dnsmessage; a separate DNS client is not used, because it would have to reproduce the resolver's
// handling of /etc/hosts, search domains and resolv.conf.
func Observed(r *net.Resolver) *net.Resolver {
	dial := r.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	return &net.Resolver{PreferGo: r.PreferGo, StrictErrors: r.StrictErrors, Dial: func(ctx context.Context, network, server string) (net.Conn, error) {
		conn, err := dial(ctx, network, server)
		log, ok := ctx.Value(queryLogKey{}).(*queryLog)
		switch {
		case !ok:
			return conn, err
		case err != nil:
			// The resolver names its query only by writing it, so the error waits until then.
			return &exchange{Conn: failedConn{err: err}, log: log, stream: true}, nil
		}
		if packets, ok := conn.(net.PacketConn); ok { // The resolver selects the framing by this interface.
			return packetExchange{&exchange{Conn: conn, log: log}, packets}, nil
		}
		return &exchange{Conn: conn, log: log, stream: true}, nil
	}}
}

// question is a query for addresses.
type question struct {
	name   string // fully qualified, in lower case
	family family
}

func (q question) String() string {
	return "the " + [...]string{ipv4: "A", ipv6: "AAAA"}[q.family] + " query for " + q.name
}

// queryLog records the queries of one lookup. Each may be sent several times, to several servers.
type queryLog struct {
	mu       sync.Mutex
	asked    []question
	answered map[question]bool
	source   string // the name that has addresses
}

type queryLogKey struct{}

func (l *queryLog) context(ctx context.Context) context.Context {
	return context.WithValue(ctx, queryLogKey{}, l)
}

func (l *queryLog) addQuery(q question) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.answered == nil {
		l.answered = map[question]bool{}
	}
	if _, known := l.answered[q]; !known {
		l.asked, l.answered[q] = append(l.asked, q), false
	}
}

func (l *queryLog) addAnswer(q question, hasAddresses bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.answered[q] = true; hasAddresses {
		l.source = q.name
	}
}

func (l *queryLog) summary() (source string, failed []question) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range l.asked {
		if !l.answered[q] {
			failed = append(failed, q)
		}
	}
	return l.source, failed
}

// dnsMessage is what a query or a response says about addresses.
type dnsMessage struct {
	dnsmessage.Header
	question
	hasAddresses bool
	conclusive   bool // it is a response that states the addresses, or that there are none
}

// parseMessage judges a response as the resolver does. It reports false for anything that is not about addresses.
func parseMessage(b []byte) (m dnsMessage, ok bool) {
	var p dnsmessage.Parser
	header, err := p.Start(b)
	if err != nil {
		return m, false
	}
	q, err := p.Question()
	if err != nil || q.Type != dnsmessage.TypeA && q.Type != dnsmessage.TypeAAAA || p.SkipAllQuestions() != nil {
		return m, false
	}
	if m.Header, m.name = header, strings.ToLower(q.Name.String()); q.Type == dnsmessage.TypeAAAA {
		m.family = ipv6
	}
	hasRecords := false
	for err == nil {
		var record dnsmessage.ResourceHeader
		if record, err = p.AnswerHeader(); err == nil {
			hasRecords, m.hasAddresses, err = true, m.hasAddresses || record.Type == q.Type, p.SkipAnswer()
		}
	}
	if err != dnsmessage.ErrSectionDone || !header.Response {
		return m, true
	}
	if p.SkipAllAuthorities() == nil {
		for record, err := p.AdditionalHeader(); err == nil; record, err = p.AdditionalHeader() {
			if hasRecords = true; record.Type == dnsmessage.TypeOPT {
				m.RCode = record.ExtendedRCode(header.RCode)
			}
			if p.SkipAdditional() != nil {
				break
			}
		}
	}
	isReferral := !hasRecords && !header.Authoritative && !header.RecursionAvailable
	m.conclusive = m.RCode == dnsmessage.RCodeNameError || m.RCode == dnsmessage.RCodeSuccess && !isReferral
	m.hasAddresses = m.hasAddresses && m.RCode == dnsmessage.RCodeSuccess
	return m, true
}
