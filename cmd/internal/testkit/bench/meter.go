package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/usagefiles"
)

// meter measures the leader's meter in this process and in simulated time, without Raft. Every app has its own account, and has
// changing clients, channels and messages on each of three nodes in every second.
func (b *bench) meter(ctx context.Context) error {
	sizes := []int{1000, 10_000}
	if b.Quick {
		sizes = []int{100}
	}
	for _, apps := range sizes {
		if err := b.meterApps(ctx, apps); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) meterApps(ctx context.Context, apps int) error {
	dir, err := os.MkdirTemp(b.Dir, "innkeeper-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	load := newMeterLoad(apps)
	before := liveHeap()
	leader, err := newMeterLeader(load, dir)
	if err != nil {
		return err
	}
	// 90 days pass quickly at first. They end just before the windows of minutes, hours and days do, when most is in memory.
	end := time.Date(2026, 4, 7, 0, 0, 0, 0, time.UTC).Add(-30 * time.Second)
	var used, seconds time.Duration
	var written int
	for at := end.AddDate(0, 0, -90); at.Before(end); {
		step, left := 24*time.Hour, end.Sub(at)
		switch {
		case left <= time.Hour && left > 50*time.Minute: // the start of an hour has the most new peaks
			step = time.Second
		case left <= time.Hour+15*time.Minute:
			step = time.Minute
		case left <= 12*time.Hour:
			step = 15 * time.Minute
		case left <= 24*time.Hour:
			step = time.Hour
		}
		at = at.Add(step)
		reports, began := load.next(), ownCPU()
		n, err := leader.second(ctx, at, reports)
		if err != nil {
			return err
		}
		if step == time.Second {
			used, seconds, written = used+ownCPU()-began, seconds+step, written+n
		}
	}
	if err := leader.fillIndex(ctx, end); err != nil {
		return err
	}
	what := fmt.Sprintf("meter of %d busy apps and their accounts: ", apps)
	b.atMost(what+"CPU on the leader", 100*used.Seconds()/seconds.Seconds(), "% of a core", 5)
	b.atMost(what+"heap after 90 days", float64(liveHeap()-before)/1e6, "MB", 300)
	b.atMost(what+"most uncompacted usage in the partition log", float64(leader.mostUncompacted)/1e6, "MB", 50)
	b.atMost(what+"writes to the partition log", float64(written)/1e6/seconds.Seconds(), "MB/s", 1.5)
	runtime.KeepAlive(leader)
	return nil
}

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func ownCPU() time.Duration {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// meterLoad produces the reports of three nodes.
type meterLoad struct {
	random  *rand.Rand
	reports [3]meter.Report
	encoded [3][]byte
}

func newMeterLoad(apps int) *meterLoad {
	const partitions = 128
	l := &meterLoad{random: rand.New(rand.NewPCG(1, 1))}
	for node := range l.reports {
		r := &l.reports[node]
		for part := node; part < partitions; part += len(l.reports) {
			r.Partitions = append(r.Partitions, meter.Partition{Part: uint32(part), Epoch: 1, Open: map[string]int64{}})
		}
		for app := range apps {
			r.Apps = append(r.Apps, meter.App{ID: fmt.Sprintf("app-%05d", app), Connections: 100})
			r.Partitions[app%len(r.Partitions)].Open[r.Apps[app].ID] = 1 + l.random.Int64N(50)
		}
	}
	l.next()
	return l
}

// next returns the encoded reports of the next second. They are valid until the next call.
func (l *meterLoad) next() [3][]byte {
	for node := range l.reports {
		r := &l.reports[node]
		r.N++
		for i := range r.Partitions {
			p := &r.Partitions[i]
			p.Prefixes = p.Prefixes[:0]
			for n := i; n < len(r.Apps); n += len(r.Partitions) {
				open := max(4, p.Open[r.Apps[n].ID]+l.random.Int64N(3)-1)
				p.AddApp(r.Apps[n].ID, open, open, 2)
				p.AddPrefix("chat:", open-2, open-2)
				p.AddPrefix("orders:", 2, 2)
			}
		}
		for i := range r.Apps {
			app, n := &r.Apps[i], 1+l.random.Uint64N(20)
			app.Connections = max(1, app.Connections+l.random.Int64N(3)-1)
			app.Counters.Add(&meter.Counters{
				meter.ConnectionsOpened: n % 2, meter.ChannelsOpened: n % 3, meter.InboundRealtime: n, meter.InboundRealtimeBytes: 137 * n,
				meter.OutboundRealtime: 5 * n, meter.OutboundRealtimeBytes: 685 * n,
			})
		}
		l.encoded[node] = r.Append(l.encoded[node][:0])
	}
	return l.encoded
}

// meterLeader does what the recorder does on the leader. It is a history.Cluster of one.
type meterLeader struct {
	log    *tablestest.Log
	board  *meter.Board
	meter  *meter.Meter
	keeper *usagefiles.Keeper

	mostUncompacted int
}

func newMeterLeader(load *meterLoad, dir string) (l *meterLeader, err error) {
	l = &meterLeader{log: tablestest.New(), board: meter.NewBoard()}
	l.keeper = usagefiles.New(usagefiles.Config{
		Log: l.log, Cluster: l, Dir: dir, Retention: meter.DefaultRetention, Compacted: func() {}, Logger: slog.New(slog.DiscardHandler),
	})
	accounts := map[string]string{}
	for _, app := range load.reports[0].Apps {
		accounts[app.ID] = "account-of-" + app.ID
	}
	l.meter, err = meter.Resume(1, nil, meter.DefaultRetention, func(app string) string { return accounts[app] })
	return l, err
}

func (*meterLeader) Leads() bool      { return true }
func (*meterLeader) Term() uint64     { return 1 }
func (*meterLeader) Others() []string { return nil }
func (*meterLeader) Voters() int      { return 1 }
func (*meterLeader) Ask(context.Context, string, []byte) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

// second takes the reports, samples, and commits what is due. It returns the bytes that the meter has written.
func (l *meterLeader) second(ctx context.Context, at time.Time, reports [3][]byte) (written int, err error) {
	boots := []string{"01JBOOT0000000000000000001", "01JBOOT0000000000000000002", "01JBOOT0000000000000000003"}
	for i, encoded := range reports {
		report, err := meter.DecodeReport(encoded)
		if err != nil {
			return 0, err
		}
		l.board.Take(boots[i], report)
	}
	l.board.Live(boots, at.UnixMilli())
	l.meter.Sample(at.UnixMilli(), l.board)
	batch := l.meter.Due(at.UnixMilli(), false)
	for _, p := range batch.Puts {
		written += len(p.Value)
		if _, err := l.log.Put(ctx, tables.Put{Table: p.Table, Key: p.Key, Value: p.Value}); err != nil {
			return 0, err
		}
	}
	for _, key := range batch.Deletes {
		if _, err := l.log.Delete(ctx, meter.TableState, key); err != nil {
			return 0, err
		}
	}
	if l.meter.Wrote(batch); batch.Crowded {
		l.meter.Split()
	}
	if batch.Rows > 0 {
		l.mostUncompacted = max(l.mostUncompacted, l.bytesOf(meter.TableRows)+l.bytesOf(meter.TablePacks))
	}
	if at.Second()%5 == 0 {
		err = l.keeper.Step(ctx, at)
	}
	return written, err
}

func (l *meterLeader) bytesOf(table string) (bytes int) {
	rows, _ := l.log.Rows(table)
	for _, row := range rows {
		bytes += len(row.Key) + len(row.Value)
	}
	return bytes
}

// fillIndex stands in for the minutes and hours that were skipped: it repeats the references of the fullest window of each for the
// whole retention.
func (l *meterLeader) fillIndex(ctx context.Context, now time.Time) error {
	rows, _ := l.log.Rows(meter.TableBlocks)
	windows, fullest := map[string][]tables.Row{}, map[meter.Unit]string{}
	for _, row := range rows {
		fields := strings.SplitN(row.Key, "/", 3)
		unit, _ := strconv.Atoi(fields[0])
		window := fields[0] + "/" + fields[1]
		windows[window] = append(windows[window], row)
		if len(windows[window]) > len(windows[fullest[meter.Unit(unit)]]) {
			fullest[meter.Unit(unit)] = window
		}
	}
	for _, unit := range []meter.Unit{meter.Minute, meter.Hour} {
		for i := range meter.DefaultRetention[unit] / unit.Window() {
			for _, row := range windows[fullest[unit]] {
				key := fmt.Sprintf("%d/%013d%s", unit, i, strings.TrimPrefix(row.Key, fullest[unit]))
				if _, err := l.log.Put(ctx, tables.Put{Table: meter.TableBlocks, Key: key, Value: row.Value}); err != nil {
					return err
				}
			}
		}
	}
	return l.keeper.Step(ctx, now)
}
