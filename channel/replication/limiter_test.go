package replication

import "testing"

type wakeCounter struct {
	Host
	woken int
}

func (h *wakeCounter) Wake() { h.woken++ }

func TestOneTransferContinuesWhenLinkBecomesCongested(t *testing.T) {
	node := &Node{}
	var permits [transfersMax]permit
	var hosts [transfersMax]wakeCounter
	acquire := func(i int, congested bool) bool {
		return permits[i].acquire(&env{Node: node, host: &hosts[i]}, congested)
	}
	for i := range permits {
		if !acquire(i, false) {
			t.Fatalf("transfer %d cannot begin on an idle link", i)
		}
	}
	const last = transfersMax - 1
	for range 2 {
		for i := range permits {
			if got := acquire(i, true); got != (i == last) {
				t.Errorf("transfer %d continues: %v", i, got)
			}
		}
	}
	if permits[last].release(); hosts[0].woken == 0 || !acquire(0, true) || node.Transfers() != 1 {
		t.Errorf("after the last one has ended: woken %d times, %d transfers", hosts[0].woken, node.Transfers())
	}
}

func TestPausedTransferWakesEachWaitingPartitionOnce(t *testing.T) {
	node := &Node{}
	var running [transfersMax]permit
	for i := range running {
		running[i].acquire(&env{Node: node, host: &wakeCounter{}}, false)
	}
	var waiter permit
	host := &wakeCounter{}
	for range 100 {
		if waiter.acquire(&env{Node: node, host: host}, false) {
			t.Fatalf("more than %d transfers run", transfersMax)
		}
	}
	if running[0].acquire(&env{Node: node, host: &wakeCounter{}}, true) {
		t.Fatal("a transfer on a congested link continues beside others")
	}
	if host.woken != 1 || !waiter.acquire(&env{Node: node, host: host}, false) {
		t.Errorf("the waiting partition was woken %d times, and %d transfers run", host.woken, node.Transfers())
	}
}
