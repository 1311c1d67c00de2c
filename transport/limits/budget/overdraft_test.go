package budget

import (
	"testing"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/host"
)

func TestOverdraftsAreBoundedAndSeparate(t *testing.T) {
	const limit, size = 8 << 20, 1 << 20
	var o overdrafts
	now := time.Now()
	fill := func(role frame.ReceiptRole, bytes, want int) {
		t.Helper()
		p := &frame.Publish{Receipt: &frame.Receipt{Role: role}}
		if bytes > 0 {
			p.Messages = []frame.Message{{Kind: frame.StringData, Data: make([]byte, bytes)}}
		}
		o.prune(now)
		got, cost := 0, bytes+jobWriteOverhead
		for got <= want && o.take(now, "app/a", limit, jobWriteOf(p)) {
			got += cost
		}
		if got > want || got < want-cost {
			t.Errorf("writes with role %d and %d bytes have taken %d bytes, want %d", role, bytes, got, want)
		}
	}
	fill(frame.RoleDraft, 512, size)
	fill(frame.RoleOverdue, 512, 0)
	fill(frame.RoleClose, 5000, size)
	fill(frame.RoleLabel, 0, size)
	fill(frame.RolePosition, 300, 0)
	if !o.take(now, "app/b", limit, jobWrite{}) {
		t.Error("another app is refused")
	}
	now = now.Add(overdraftPeriod / 2)
	fill(frame.RolePosition, 0, size/2)
	o.prune(now.Add(overdraftPeriod + time.Second))
	if len(o.buckets) != 0 {
		t.Errorf("%d full buckets are kept", len(o.buckets))
	}
}

func TestAcknowledgmentsCanExceedTheMemoryShare(t *testing.T) {
	cluster := &model{nodes: 1, peak: 1, capacity: 50 * mb, retained: map[string]int64{}}
	cluster.fill(100*mb, "app")
	m := New(Config{})
	expect := func(role frame.ReceiptRole, bytes int, want frame.Refusal) {
		t.Helper()
		m.view.Store(&view{plan: cluster.plan(), accounting: &host.Accounting{}})
		p := &frame.Publish{Receipt: &frame.Receipt{Role: role}, Messages: []frame.Message{{Kind: frame.StringData, Data: make([]byte, bytes)}}}
		if got := m.AdmitJobWrite("app", p); got != want {
			t.Errorf("a write with role %d and %d bytes gets %v, want %v", role, bytes, got, want)
		}
	}
	expect(frame.RolePosition, 100, frame.Accepted)
	expect(frame.RolePosition, 5000, frame.MemoryShare)
	expect(frame.RoleDraft, 100, frame.MemoryShare)
	cluster.retained["app"] *= 2
	expect(frame.RolePosition, 100, frame.MemoryShare)
}
