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

	"innkeeper/cluster/protocol/protocoltest"
	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/telemetry/meter"
	"innkeeper/transport/telemetry/meter/history"
)

// meter measures the leader's meter in this process and in simulated time, without Raft. Every app has its own account, and has
// clients and messages on each of three nodes in every second.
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
		case left <= 20*time.Minute:
			step = time.Second
		case left <= time.Hour:
			step = time.Minute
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
	disk, err := leader.fillIndex(ctx, end)
	if err != nil {
		return err
	}
	what := fmt.Sprintf("meter of %d busy apps and their accounts: ", apps)
	b.atMost(what+"CPU on the leader", 100*used.Seconds()/seconds.Seconds(), "% of a core", 5)
	b.atMost(what+"heap after 90 days", float64(liveHeap()-before)/1e6, "MB", 300)
	b.note(what+"files after 90 days", fmt.Sprintf("%.0f MB", float64(disk)/1e6), "–")
	b.note(what+"writes to the partition log", fmt.Sprintf("%.2f MB/s", float64(written)/1e6/seconds.Seconds()), "–")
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
	dir    string
	log    *tablestest.Log
	board  *meter.Board
	meter  *meter.Meter
	keeper *history.Keeper
}

func newMeterLeader(load *meterLoad, dir string) (l *meterLeader, err error) {
	l = &meterLeader{dir: dir, log: tablestest.New(), board: meter.NewBoard()}
	l.keeper = history.New(history.Config{
		Features: new(protocoltest.Gate),
		Log:      l.log, Cluster: l, Dir: dir, Retention: meter.DefaultRetention, Compacted: func() {}, Logger: slog.New(slog.DiscardHandler),
	})
	accounts := map[string]string{}
	for _, app := range load.reports[0].Apps {
		accounts[app.ID] = "account-of-" + app.ID
	}
	if l.meter, err = meter.Resume(1, nil, meter.DefaultRetention, func(app string) string { return accounts[app] }); err == nil {
		l.meter.Pack(true)
		l.meter.WriteChanges()
		l.meter.WriteQuarters(true)
	}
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
	if l.keeper.Active() {
		l.meter.PackAll()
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
	if at.Second()%5 == 0 {
		err = l.keeper.Step(ctx, at)
	}
	return written, err
}

// fillIndex stands in for the minutes and hours that were skipped: it repeats the references of the fullest window of each for the
// whole retention. It returns the size that all files would have.
func (l *meterLeader) fillIndex(ctx context.Context, now time.Time) (disk int64, err error) {
	rows, _ := l.log.Rows(meter.TableBlocks)
	windows, sizes, fullest := map[string][]tables.Row{}, map[string]int64{}, map[meter.Unit]string{}
	for _, row := range rows {
		file, _, err := meter.FileOf(meter.Stored{Key: row.Key, Value: row.Value})
		if err != nil {
			return 0, err
		}
		info, err := os.Stat(l.dir + "/" + file.Name())
		if err != nil {
			return 0, err
		}
		fields := strings.SplitN(row.Key, "/", 3)
		unit, _ := strconv.Atoi(fields[0])
		window := fields[0] + "/" + fields[1]
		windows[window], sizes[window], disk = append(windows[window], row), sizes[window]+info.Size(), disk+info.Size()
		if sizes[window] > sizes[fullest[meter.Unit(unit)]] {
			fullest[meter.Unit(unit)] = window
		}
	}
	for _, unit := range []meter.Unit{meter.Minute, meter.Hour} {
		for i := range meter.DefaultRetention[unit] / unit.Window() {
			disk += sizes[fullest[unit]]
			for _, row := range windows[fullest[unit]] {
				key := fmt.Sprintf("%d/%013d%s", unit, i, strings.TrimPrefix(row.Key, fullest[unit]))
				if _, err := l.log.Put(ctx, tables.Put{Table: meter.TableBlocks, Key: key, Value: row.Value}); err != nil {
					return 0, err
				}
			}
		}
	}
	return disk, l.keeper.Step(ctx, now)
}
