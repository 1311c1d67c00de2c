package gatewaytest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
)

// library is an owner that only lists.
type library struct {
	g          *gateway.Gateway
	partitions int
	channels   []frame.Listed // in order of enumeration
	silent     map[uint32]bool
	asked      int
	cuts       map[uint64]int // partitions by epoch, where they are others than partitions
	before     func() bool    // an answer; false: there is none
	refusal    func() frame.Refusal
}

func (l *library) ToOwner(part uint32, r gateway.Route, m frame.ToOwner) bool {
	q, ok := m.(*frame.List)
	if !ok || l.silent[part] {
		return true
	}
	l.asked++
	if l.before != nil && !l.before() {
		return true
	}
	if l.refusal != nil && l.refusal() != frame.Accepted {
		l.g.FromOwner(r.Node, part, r.Epoch, &frame.ListResult{Req: q.Req, Refusal: l.refusal()})
		return true
	}
	partitions := l.partitions
	if n, ok := l.cuts[r.Epoch]; ok {
		partitions = n
	}
	res := &frame.ListResult{Req: q.Req}
	for _, c := range l.channels {
		h := ring.Hash(c.App, c.Name)
		if ring.Partition(h, partitions) != part || (q.App != "" && c.App != q.App) || !strings.HasPrefix(c.Name, q.Prefix) ||
			compare(frame.Position{Hash: h, App: c.App, Name: c.Name}, q.After) <= 0 {
			continue
		}
		if len(res.Channels) == q.Limit {
			res.More = true
			break
		}
		res.Channels = append(res.Channels, c)
	}
	l.g.FromOwner(r.Node, part, r.Epoch, res)
	return true
}

func compare(a, b frame.Position) int {
	return cmp.Or(cmp.Compare(a.Hash, b.Hash), cmp.Compare(a.App, b.App), cmp.Compare(a.Name, b.Name))
}

func newLibrary(t *testing.T, partitions, n int) *library {
	l := &library{partitions: partitions, silent: map[uint32]bool{}}
	for i := range n {
		l.channels = append(l.channels, frame.Listed{App: []string{"demo", "other"}[i%2], Name: fmt.Sprint("room:", i)})
	}
	slices.SortFunc(l.channels, func(a, b frame.Listed) int { return compare(positionOf(a), positionOf(b)) })
	l.g = gateway.New(gateway.Config{Owners: l, Auth: testKeys(t), Partitions: partitions, Shards: 1})
	for p := range uint32(partitions) {
		l.g.Routed(p, gateway.Route{Node: "n1", Epoch: 1, Session: 1})
	}
	return l
}

// A list waits for channels that are loading, and fails immediately if they need an operator.
func TestListWaitsForLoadingChannels(t *testing.T) {
	for name, tc := range map[string]struct {
		refusal frame.Refusal
		lasts   time.Duration
		want    *errcode.Error
	}{
		"slow owner":       {frame.Busy, 3 * time.Second, nil},
		"slow disk":        {frame.StoreUnavailable, 3 * time.Second, nil},
		"disk that hangs":  {frame.StoreUnavailable, time.Hour, errcode.Refused(frame.NotOwner)},
		"damaged messages": {frame.Damaged, time.Second, errcode.Refused(frame.Damaged)},
		"copies are down":  {frame.CopiesDown, time.Second, errcode.Refused(frame.CopiesDown)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, start := newLibrary(t, 4, 20), time.Now()
				defer l.g.Close()
				l.refusal = func() frame.Refusal {
					if time.Since(start) < tc.lasts {
						return tc.refusal
					}
					return frame.Accepted
				}
				items, _, err := l.g.Channels().List(t.Context(), "", frame.Position{}, "", 100)
				if tc.want == nil && (err != nil || !slices.Equal(items, l.channels)) {
					t.Errorf("got %d channels and %v, want all %d", len(items), err, len(l.channels))
				}
				if tc.want != nil && (len(items) > 0 || err == nil || err.Error() != tc.want.Error()) {
					t.Errorf("got %d channels and %v, want %v", len(items), err, tc.want)
				}
			})
		})
	}
}

func TestListWalksAllPages(t *testing.T) {
	for _, tc := range []struct{ partitions, channels, limit int }{
		{1, 0, 10}, {1, 100, 7}, {16, 1, 1}, {16, 200, 1000}, {16, 200, 13}, {128, 40, 5}, {128, 1000, 100}, {3, 100, 50},
	} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLibrary(t, tc.partitions, tc.channels)
				defer l.g.Close()
				for _, app := range []string{"", "demo"} {
					var want, got []frame.Listed
					for _, c := range l.channels {
						if app == "" || c.App == app {
							want = append(want, c)
						}
					}
					after := frame.Position{}
					for pages := 0; ; pages++ {
						items, next, err := l.g.Channels().List(t.Context(), app, after, "room:", tc.limit)
						if err != nil || len(items) > tc.limit || (next != nil && len(items) != tc.limit) {
							t.Fatalf("page %d: %d items, next %v, %v", pages, len(items), next, err)
						}
						got = append(got, items...)
						if next == nil {
							break
						}
						after = *next
					}
					if !slices.Equal(got, want) {
						t.Errorf("app %q: listed %d channels, want %d", app, len(got), len(want))
					}
				}
			})
		})
	}
}

// One partition that does not answer, and there is no list at all.
func TestListIsNeverPartial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLibrary(t, 16, 100)
		defer l.g.Close()
		l.silent[11] = true
		items, _, err := l.g.Channels().List(t.Context(), "", frame.Position{}, "", 1000)
		if info := errcode.From(err); info == nil || info.Code != 50003 || items != nil {
			t.Errorf("%d items, %v", len(items), err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err = l.g.Channels().List(ctx, "", frame.Position{}, "", 1000); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

func positionOf(l frame.Listed) frame.Position {
	return frame.Position{Hash: ring.Hash(l.App, l.Name), App: l.App, Name: l.Name}
}
