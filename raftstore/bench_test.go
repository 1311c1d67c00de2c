package raftstore

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"innkeeper/channel/event"
	"innkeeper/cluster/ring"
	"innkeeper/raftstore/internal/fsm"
)

// openOne opens a one-node cluster on a data dir that owns all partitions.
func openOne(t testing.TB, disk Disk, partitions int) *Store {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var dialer net.Dialer
	s, err := Open(Config{
		Disk: disk, Listener: l,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", addr) },
	})
	if err != nil {
		t.Fatal(err)
	}
	if !s.Membership().HasState() {
		if err := s.Membership().Bootstrap("bench-cluster", partitions, []Server{{disk.NodeID(), l.Addr().String()}}); err != nil {
			t.Fatal(err)
		}
	}
	for s.View().ClusterID == "" || !s.IsLeader() {
		select {
		case <-s.Changed():
		case <-s.LeaderChanged():
		}
	}
	change := MembershipChange{IfVersion: s.View().Table.Version}
	for part := range uint32(partitions) {
		change.Slots = append(change.Slots, SlotChange{Part: part, Owner: disk.NodeID(), Bump: true})
	}
	if err := s.Membership().Commit(context.Background(), change); err != nil {
		t.Fatal(err)
	}
	return s
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkPropose commits transitions on one node with fsync on: each of many channels proposes its next transition
// when the one before is committed.
func BenchmarkPropose(b *testing.B) {
	for _, channels := range []int{1, 100, 10_000} {
		b.Run(fmt.Sprintf("inflight=%d", channels), func(b *testing.B) {
			const partitions = 128
			dir, err := os.MkdirTemp("", "innkeeper-bench")
			if err != nil {
				b.Fatal(err)
			}
			defer os.RemoveAll(dir)
			disk, err := OpenDir(dir)
			if err != nil {
				b.Fatal(err)
			}
			s := openOne(b, disk, partitions)
			defer s.Close()
			var wg sync.WaitGroup
			cpu := cpuTime()
			syncs := s.Stats().Fsyncs
			b.ResetTimer()
			for i := range channels {
				n := b.N / channels
				if i < b.N%channels {
					n++
				}
				if n == 0 {
					continue
				}
				wg.Add(1)
				name := fmt.Sprintf("room:%016d", i)
				part := ring.Partition(ring.Hash("app", name), partitions)
				epoch := s.View().Table.Slots[part].Epoch
				kind := event.Occupied
				var done func(error)
				done = func(err error) {
					if err != nil {
						b.Error(err)
					}
					if n--; n < 0 {
						wg.Done()
						return
					}
					t := event.Transition{Kind: kind, App: "app", Name: name, TimeMs: 1_700_000_000_000}
					kind = event.Occupied + event.Vacated - kind
					s.Channels().Propose(part, epoch, t, done)
					if t.Kind == event.Vacated {
						s.Channels().Expedite() // as a channel does when its next subscriber is already waiting
					}
				}
				done(nil)
			}
			wg.Wait()
			b.StopTimer()
			d := b.Elapsed()
			b.ReportMetric(float64(b.N)/d.Seconds(), "transitions/s")
			b.ReportMetric(float64((cpuTime()-cpu).Nanoseconds())/float64(b.N), "cpu-ns/transition")
			b.ReportMetric(float64(s.Stats().Fsyncs-syncs)/d.Seconds(), "fsyncs/s")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkBareCommit commits empty commands at a steady rate on three stores in this process, with real sockets and disks. It has no
// clients, forwarding or webhooks, so it is the least that an event can cost. The CPU is that of all three, without their idle cost.
func BenchmarkBareCommit(b *testing.B) {
	var stores []*Store
	var servers []Server
	for range 3 {
		disk, err := OpenDir(b.TempDir())
		must(b, err)
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(b, err)
		s, err := Open(Config{Disk: disk, Listener: l, VoterWait: time.Millisecond, Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}})
		must(b, err)
		defer s.Close()
		stores, servers = append(stores, s), append(servers, Server{disk.NodeID(), l.Addr().String()})
	}
	leader := stores[0]
	must(b, leader.Membership().Bootstrap("bench-cluster", 8, servers))
	for leader.View().ClusterID == "" {
		<-leader.Changed()
	}
	time.Sleep(2 * time.Second)
	before := cpuTime()
	time.Sleep(3 * time.Second)
	idle := (cpuTime() - before).Seconds() / 3
	for _, rate := range []int{30, 300} {
		b.Run(fmt.Sprintf("%d per second", rate), func(b *testing.B) {
			tick := time.NewTicker(time.Second / time.Duration(rate))
			defer tick.Stop()
			var took []time.Duration
			before := cpuTime()
			for b.Loop() {
				<-tick.C
				began := time.Now()
				_, err := leader.apply(b.Context(), fsm.EncodeNoop())
				must(b, err)
				took = append(took, time.Since(began))
			}
			slices.Sort(took)
			b.ReportMetric(((cpuTime()-before).Seconds()-idle*b.Elapsed().Seconds())*1000/float64(b.N), "cpu-ms/commit")
			b.ReportMetric(took[len(took)/2].Seconds()*1000, "p50-ms")
			b.ReportMetric(100*idle, "idle-%")
			b.ReportMetric(0, "ns/op")
		})
	}
}
