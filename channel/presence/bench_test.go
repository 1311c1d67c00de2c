package presence

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/input"
)

// crowd makes a channel with n members, each on a connection of its own.
func crowd(n int) (*Set, input.Time) {
	p, now := &Set{}, input.Time{Since: time.Second, UnixMs: 1_700_000_000_000}
	for i := range n {
		conn := fmt.Sprintf("conn%08d", (i*7919)%n)
		p.Change(now, 1, &frame.PresenceChange{ConnID: conn, ID: conn + ":0", Members: []frame.Member{{Action: frame.Enter, ClientID: fmt.Sprint("client", i)}}}, 0, noPast)
	}
	return p, now
}

// BenchmarkPresenceEnter lets one more enter and leave a set of 10,000; B/member is what the set takes.
func BenchmarkPresenceEnter(b *testing.B) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	p, now := crowd(10_000)
	runtime.GC()
	runtime.ReadMemStats(&after)
	serial := int64(0)
	for b.Loop() {
		for _, action := range []frame.PresenceAction{frame.Enter, frame.Leave} {
			p.Change(now, 1, &frame.PresenceChange{ConnID: "conn00005000x", MsgSerial: serial, ID: "x", Members: []frame.Member{{Action: action, ClientID: "one more"}}}, 0, noPast)
			serial++
		}
	}
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/10_000, "B/member")
	runtime.KeepAlive(p)
}

// BenchmarkPresencePages walks a set of 10,000 in pages, as a SYNC does.
func BenchmarkPresencePages(b *testing.B) {
	p, _ := crowd(10_000)
	for b.Loop() {
		q := frame.PresenceQuery{Limit: 500}
		for more := true; more; {
			var r frame.PresencePage
			p.Page(&q, &r)
			last := &r.Members[len(r.Members)-1]
			q.AfterConn, q.After, more = last.ConnID, last.ClientID, r.More
		}
	}
}
