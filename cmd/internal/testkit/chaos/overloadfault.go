package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/overload"
)

// Overload faults limit the bandwidth between all nodes of a campaign and apply the load of another app. The campaign's own clients
// continue meanwhile, so all other checkers see the overload too.
const (
	burst     kind = "burst"          // publishers offer five times the bandwidth
	burstKill kind = "burst and kill" // the same, and the node is killed before the burst ends
	readStorm kind = "read storm"     // readers ask for history
)

var overloadKinds = []kind{burst, burstKill, readStorm}

func (k kind) isOverload() bool { return slices.Contains(overloadKinds, k) }

const (
	overloadMbit = 40
	// overloadOverhead is about how long an overload fault takes besides its load.
	overloadOverhead = 8 * time.Second
)

// mixOverload inserts an overload fault before every fourth fault of a schedule, postpones the rest, and drops what no longer fits.
func mixOverload(faults []fault, seed uint64, length time.Duration) (mixed []fault) {
	rng := rand.New(rand.NewPCG(seed, 3))
	var shift time.Duration
	for i, f := range faults {
		if f.at += shift; f.at >= length {
			break
		}
		if i%4 == 1 {
			o := fault{at: f.at, kind: overloadKinds[i/4%len(overloadKinds)], lead: rng.IntN(2) == 0, pick: rng.IntN(1 << 16)}
			o.lasts = time.Duration(5+rng.IntN(6)) * time.Second
			mixed = append(mixed, o)
			shift, f.at = shift+o.lasts+overloadOverhead, f.at+o.lasts+overloadOverhead
		}
		mixed = append(mixed, f)
	}
	return mixed
}

// addOverloadApps declares the apps of package overload on all nodes.
func addOverloadApps(procs []*proc) (err error) {
	for _, p := range procs {
		err = errors.Join(err, p.Edit(func(text string) string { return strings.Replace(text, "apps:\n", overloadApps, 1) }))
	}
	return err
}

// overload applies an overload fault and checks G12. It runs alone, so that every disturbance of the quiet app is due to the load.
func (s *striker) overload(ctx context.Context, b *blow) (err error) {
	hit := s.ps.procs[b.nodes[0]]
	cfg := overload.Config{HTTP: &http.Client{Transport: &http.Transport{}}, Load: overload.Load{For: b.lasts, Through: []int{0, 1, 2}}}
	defer cfg.HTTP.CloseIdleConnections()
	for i := range s.ps.procs {
		p := s.ps.procs[(hit.index+1+i)%len(s.ps.procs)] // the first one must survive
		cfg.Nodes = append(cfg.Nodes, overload.Node{Client: p.Client, Admin: p.Admin})
		undo, err := limitPorts(portName(p.index), overloadMbit, p.Cluster)
		if err != nil {
			return err
		}
		defer undo()
	}
	if b.kind == readStorm {
		cfg.Load.Readers = 200
	} else {
		cfg.Load.Publishers, cfg.Load.Size, cfg.Load.Rate = 40, 30_000, 5*overloadMbit*1_000_000/8
	}
	var restarted func()
	if b.kind == burstKill {
		cfg.Crash = func() {
			restarted = s.note(b, checker.Dead)
			s.expectEnd(hit, true)
			s.ps.kill9(hit)
		}
	}
	report, err := overload.Run(ctx, cfg)
	if restarted != nil {
		err = errors.Join(err, s.restart(hit))
		restarted()
	}
	if err != nil {
		return err
	}
	s.say("%s: %v", b.kind, report)
	for _, v := range report.Check(overload.Limits{P99: time.Second}) {
		err = errors.Join(err, fmt.Errorf("%s: %s", v.Promise, v.What))
	}
	return err
}
