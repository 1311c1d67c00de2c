package wholenode

import (
	"flag"
	"fmt"
	"slices"
	"time"

	"innkeeper/transport/egress/dnstest"
)

var allDNSFaults = flag.Bool("all-dns-faults", false, "run TestEveryOutgoingConnectionRecovers with all 64 combinations of DNS replies")

// searchDomains has the servers' names in the middle. The last domain has the same names, with an address at which nothing listens.
var searchDomains = []string{"first.test.", "own.test.", "last.test."}

func (o *outside) publishRecords(s *outsideServer) {
	o.dns.Set(s.host+"."+searchDomains[1], s.ip, "2001:db8::1") // The node cannot reach IPv6 addresses.
	o.dns.Set(s.host+"."+searchDomains[2], "192.0.2.1")
}

func (o *outside) replyWith(a, aaaa, otherDomains dnstest.Reply) {
	o.dns.Reply(searchDomains[0], otherDomains, otherDomains)
	o.dns.Reply(searchDomains[1], a, aaaa)
	o.dns.Reply(searchDomains[2], otherDomains, otherDomains)
}

// dnsFaults returns faults in which each part of a lookup gets its own reply. Then all queries fail, and the connections are closed.
// The tests of package egress always run every combination, without a node.
func dnsFaults() (faults []outboundFault) {
	replies := []dnstest.Reply{dnstest.Answer, dnstest.ServFail, dnstest.NXDomain, dnstest.Silence}
	always := [][3]dnstest.Reply{{dnstest.ServFail, dnstest.Answer, dnstest.NXDomain}, {dnstest.Silence, dnstest.ServFail, dnstest.Answer}}
	for i := range 4 * 4 * 4 {
		a, aaaa, others := replies[i/16], replies[i/4%4], replies[i%4]
		if !*allDNSFaults && !slices.Contains(always, [3]dnstest.Reply{a, aaaa, others}) {
			continue
		}
		faults = append(faults, outboundFault{name: fmt.Sprintf("A %s, AAAA %s, other domains %s", a, aaaa, others), during: func(o *outside) {
			o.replyWith(a, aaaa, others)
			time.Sleep(7 * time.Second)
			if isGone := a == dnstest.NXDomain && (aaaa == dnstest.Answer || aaaa == dnstest.NXDomain && !others.Fails()); isGone {
				o.replyWith(dnstest.Answer, dnstest.Answer, dnstest.Answer)
			} else {
				o.replyWith(dnstest.ServFail, dnstest.ServFail, dnstest.ServFail)
			}
			o.eachPrimary(func(s *outsideServer) { s.eachConn(func(c *forgettableConn) { c.Close() }) })
		}})
	}
	return faults
}
