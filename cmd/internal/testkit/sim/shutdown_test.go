//go:build integration

package sim

import (
	"context"
	"flag"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/dialects"
)

// Persisted streams keep their epochs and their history when all nodes are stopped gracefully under load and started again.
func TestStreamsSurviveShutdown(t *testing.T) {
	t.Parallel()
	for i, tc := range []struct{ stopEvery, startEvery time.Duration }{
		{0, 0},
		{10 * time.Millisecond, 8 * time.Second}, // two nodes serve before the third has started
		{40 * time.Millisecond, 300 * time.Millisecond},
	} {
		t.Run(fmt.Sprintf("stops %v apart, starts %v apart", tc.stopEvery, tc.startEvery), func(t *testing.T) {
			if brief() && i != 1 {
				t.Skip("not part of the short run")
			}
			seed := uint64(max(*oneSeed, 0)) + uint64(2*i)
			scenario(t, seed, Options{Persist: true, Hasty: true, NoHooks: true, Dialects: 1, StoreStreams: true}, func(s *Sim) (*History, []Violation) {
				s.Ready()
				time.Sleep(replicateWait)
				finish := s.publishToStreams(12, math.MaxInt)
				time.Sleep(200 * time.Millisecond)
				var stopping sync.WaitGroup
				for _, n := range s.Nodes() {
					stopping.Go(n.Stop)
					time.Sleep(tc.stopEvery)
				}
				stopping.Wait()
				for _, n := range s.Nodes() {
					s.up(n)
					time.Sleep(tc.startEvery)
				}
				s.Ready()
				finish()
				return s.rec.History(), s.Failures()
			})
		})
	}
}

var shutdownSeeds = flag.Int("shutdown-seeds", 1, "how many seeds TestStreamsSurviveShutdownWithStalls runs")

// The same while nodes stall, before, during and after the restart. Some streams are idle by then, and the cluster may be new.
func TestStreamsSurviveShutdownWithStalls(t *testing.T) {
	if brief() {
		t.Skip("not part of the short run")
	}
	t.Parallel()
	for i := range *shutdownSeeds {
		seed := uint64(*first) + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			scenario(t, seed, Options{Persist: true, Hasty: true, NoHooks: true, Dialects: 1, StoreStreams: true}, func(s *Sim) (*History, []Violation) {
				rng := s.random(1)
				s.Ready()
				time.Sleep(between(rng, 0, replicateWait))
				finish := s.publishToStreams(12, 1+rng.IntN(5))
				time.Sleep(between(rng, 0, 3*time.Second))
				endStalls := s.stallAtRandom()
				time.Sleep(between(rng, 0, time.Second))
				for _, step := range []func(*Node){(*Node).Stop, s.up} {
					var all sync.WaitGroup
					for _, n := range s.Nodes() {
						delay := between(rng, 0, 500*time.Millisecond) * time.Duration(rng.IntN(2))
						all.Go(func() {
							time.Sleep(delay)
							step(n)
						})
					}
					all.Wait()
				}
				time.Sleep(between(rng, 0, 6*time.Second))
				endStalls()
				s.Ready()
				time.Sleep(replicateWait) // so that every stream has a publish
				finish()
				return s.rec.History(), s.Failures()
			})
		})
	}
}

// stallAtRandom pauses the network of each node again and again, until end is called.
func (s *Sim) stallAtRandom() (end func()) {
	stop := make(chan struct{})
	var stalling sync.WaitGroup
	for _, n := range s.Nodes() {
		rng := s.random(uint64(100 + n.Index))
		longest := []time.Duration{50 * time.Millisecond, 500 * time.Millisecond, 3 * time.Second}[rng.IntN(3)]
		stalling.Go(func() {
			for !pause(stop, between(rng, time.Millisecond, 2*longest)) {
				s.Net.Pause(n.IP)
				time.Sleep(between(rng, 0, longest))
				s.Net.Resume(n.IP)
			}
		})
	}
	return func() {
		close(stop)
		stalling.Wait()
	}
}

// publishToStreams publishes to n streams through all nodes. Every other stream ends after idleAfter publishes. The returned function
// stops the rest, and requires each stream to have had one epoch and to hold every acknowledged publish at its offset.
func (s *Sim) publishToStreams(n, idleAfter int) (finish func()) {
	web, nodes := httpClient(s.Net.Host(dialectsIP), true), s.Addresses()
	ctx, stop := context.WithCancel(s.ctx)
	acked := make([][]checker.Publication, n)
	var publishing sync.WaitGroup
	for c := range n {
		publishing.Go(func() {
			for i := 1; ctx.Err() == nil && (c%2 == 0 || len(acked[c]) < idleAfter); i++ {
				p, params := checker.Publication{Number: i}, fmt.Sprintf(`{"channel":"stream:%d","data":%d}`, c, i)
				pause := 200 * time.Millisecond
				if dialects.CallCentrifugo(ctx, web, nodes[(c+i)%len(nodes)], "publish", params, &p) == nil {
					if acked[c] = append(acked[c], p); len(acked[c]) < 100 {
						pause = 5 * time.Millisecond
					}
				}
				time.Sleep(pause)
			}
		})
	}
	return func() {
		stop()
		publishing.Wait()
		defer web.CloseIdleConnections()
		for c, list := range acked {
			var history struct {
				Epoch        string
				Publications []struct {
					Data   int
					Offset uint64
				}
			}
			var err error
			if params := fmt.Sprintf(`{"channel":"stream:%d","limit":-1}`, c); !await(settleWait, time.Second, func() bool {
				err = dialects.CallCentrifugo(s.ctx, web, nodes[0], "history", params, &history)
				return err == nil
			}) || len(list) == 0 {
				s.fail("stream %d has %d acknowledged publishes, and reading its history returns %v", c, len(list), err)
				continue
			}
			stored := map[uint64]int{}
			for _, p := range history.Publications {
				stored[p.Offset] = p.Data
			}
			for _, p := range list {
				if p.Epoch != history.Epoch || stored[p.Offset] != p.Number {
					s.violate("G7", "stream %d: publish %d was acknowledged at offset %d of epoch %s, but epoch %s has publish %d there",
						c, p.Number, p.Offset, p.Epoch, history.Epoch, stored[p.Offset])
					break
				}
			}
		}
	}
}

// Streams wait for a missing node only while their partition is unverified. Ordinary failures and restarts do not cause that.
func TestStreamsDoNotWaitForOneNode(t *testing.T) {
	if brief() {
		t.Skip("not part of the short run")
	}
	t.Parallel()
	scenario(t, 2, Options{Persist: true, Hasty: true, NoHooks: true, Dialects: 1, StoreStreams: true}, func(s *Sim) (*History, []Violation) {
		web := httpClient(s.Net.Host(dialectsIP), true)
		defer web.CloseIdleConnections()
		for round := range 4 {
			s.Ready()
			time.Sleep(replicateWait)
			n, through := s.Nodes()[round%3], s.Addresses()[(round+1)%3]
			if round == 3 {
				n.Kill(true)
			} else {
				n.Stop()
			}
			down := time.Now()
			for c := range 32 { // new channels, which have to consult the disks
				params := fmt.Sprintf(`{"channel":"stream:%d-%d","data":1}`, round, c)
				await(checker.ResumeLimit, 100*time.Millisecond, func() bool {
					return dialects.CallCentrifugo(s.ctx, web, through, "publish", params, new(checker.Publication)) == nil
				})
			}
			if took := time.Since(down); took > checker.ResumeLimit {
				s.violate("G10", "streams waited %v while node %d was down", took, n.Index)
			}
			s.up(n)
		}
		return s.rec.History(), s.Failures()
	})
}
