package limits

import (
	"testing"
	"time"
)

// BenchmarkSpend is what a publish pays: without limits, and with a rate of the app and one of its account.
func BenchmarkSpend(b *testing.B) {
	account := func(string) string { return "acc" }
	for _, c := range []struct {
		name string
		sets map[Scope]Set
	}{
		{"unlimited", nil},
		{"limited", map[Scope]Set{
			AppScope("a"): {MessageRate: {Hard: limitMax}}, AccountScope("acc"): {MessageRate: {Hard: limitMax}},
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			g := NewLimiters()
			g.Set(Config{Sets: c.sets, Account: account})
			gate := g.Of("a")
			b.ReportAllocs()
			for b.Loop() {
				if gate.Spend(MessageRate, 1) != nil {
					b.Fatal("refused")
				}
			}
		})
	}
}

// BenchmarkOpen is what opening a channel pays for leave that is in hand, and giving it back.
func BenchmarkOpen(b *testing.B) {
	g := NewLimiters()
	g.Set(Config{Sets: map[Scope]Set{AppScope("a"): {Channels: {Hard: 1 << 20}}}, Account: func(string) string { return "acc" }})
	p := NewQuotas(g, func(Name, string) int64 { return 0 }, func() {})
	l := NewLeader()
	c := Cluster{Live: []string{"n"}, Hard: func(k Key) int64 { return g.Limit(k).Hard }, Open: func(Key) int64 { return 0 }}
	for range 2 {
		r, _ := p.Begin(ReportOptions{})
		p.End(time.Now(), l.Handle(time.Now(), "n", r, c))
	}
	b.ReportAllocs()
	for b.Loop() {
		p.Acquire(time.Time{}, Channels, "a", func(v Decision, _ Scope) {
			if v != Granted {
				b.Fatal(v)
			}
		})
		p.Commit(Channels, "a", nil)
	}
}

// BenchmarkReport is what a second of a limited app costs a node and the leader, whatever it has open.
func BenchmarkReport(b *testing.B) {
	g := NewLimiters()
	g.Set(Config{Sets: map[Scope]Set{AppScope("a"): {Channels: {Hard: 1 << 20}, Connections: {Hard: 1 << 20}}}, Account: func(string) string { return "acc" }})
	p := NewQuotas(g, func(Name, string) int64 { return 100_000 }, func() {})
	l := NewLeader()
	c := Cluster{Live: []string{"n"}, Hard: func(k Key) int64 { return g.Limit(k).Hard }, Open: func(Key) int64 { return 100_000 }}
	b.ReportAllocs()
	for b.Loop() {
		r, _ := p.Begin(ReportOptions{})
		r.Demands = g.Demands()
		p.End(time.Time{}, l.Handle(time.Time{}, "n", r, c))
	}
}
