package multicast

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/actor/std/wakeup"
)

// A feed is a one-way connection from a forwarder to another node of its region. It is separate from links, which gateway nodes do not
// have with each other, and whose failure would cause a full sync.

const (
	// forwardMax is the largest payload that is forwarded.
	forwardMax = 8 << 20
	// feedQueueMax bounds the bytes that wait for one node. Payloads are shared between feeds. What does not fit is dropped.
	feedQueueMax = 16 << 20
	// feedTimeout bounds a dial, and the writing of one batch.
	feedTimeout = 5 * time.Second
	// feedIdle is how long an unused feed stays open.
	feedIdle = time.Minute
	// feedPause is the time between a failure and the next dial.
	feedPause  = 100 * time.Millisecond
	feedBuffer = 32 << 10
)

// record is a frame or a probe on a feed.
type record struct {
	stream  uint64
	isProbe bool
	number  uint64 // the sequence number, or the ID of the probe
	payload []byte
}

// recordHeader is the size of a record without its payload: stream, number, payload length and probe flag.
const recordHeader = 8 + 8 + 4 + 1

// writeTo leaves errors to the writer's Flush.
func (r record) writeTo(w *bufio.Writer) {
	h := binary.LittleEndian.AppendUint64(w.AvailableBuffer(), r.stream)
	h = binary.LittleEndian.AppendUint64(h, r.number)
	h = append(binary.LittleEndian.AppendUint32(h, uint32(len(r.payload))), 0)
	if r.isProbe {
		h[recordHeader-1] = 1
	}
	w.Write(h)
	w.Write(r.payload)
}

func readRecord(br *bufio.Reader) (record, error) {
	h, err := br.Peek(recordHeader)
	if err != nil {
		return record{}, err
	}
	r := record{stream: binary.LittleEndian.Uint64(h), number: binary.LittleEndian.Uint64(h[8:]), isProbe: h[20] == 1}
	size := binary.LittleEndian.Uint32(h[16:])
	if size > forwardMax || h[20] > 1 {
		return record{}, errMalformed
	}
	br.Discard(recordHeader) // cannot fail after Peek
	r.payload = make([]byte, size)
	_, err = io.ReadFull(br, r.payload)
	return r, err
}

// readFeed passes on the records of a connection until it fails or has been silent for longer than a forwarder would keep it.
func readFeed(conn net.Conn, handle func(record)) {
	br := bufio.NewReaderSize(conn, feedBuffer)
	var renewed time.Time
	for {
		if now := time.Now(); now.Sub(renewed) > feedTimeout {
			renewed = now
			conn.SetReadDeadline(now.Add(3 * feedIdle))
		}
		r, err := readRecord(br)
		if err != nil {
			return
		}
		handle(r)
	}
}

// feeds are the outgoing feeds of a forwarder. Each has its own queue and goroutine, so a slow node does not delay the others.
type feeds struct {
	dial   func(context.Context, Peer) (net.Conn, error)
	log    *slog.Logger
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu     sync.Mutex // also guards the queues
	byPeer map[Peer]*feed
}

type feed struct {
	queue []record
	bytes int // in queue
	wake  wakeup.Signal
}

func (fs *feeds) init(log *slog.Logger) {
	fs.log, fs.byPeer = log, map[Peer]*feed{}
	fs.ctx, fs.cancel = context.WithCancel(context.Background())
}

func (fs *feeds) close() {
	fs.mu.Lock()
	fs.cancel()
	fs.mu.Unlock()
	fs.wg.Wait()
}

// send queues a record, and opens the feed if necessary.
func (fs *feeds) send(to Peer, r record) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f := fs.byPeer[to]
	if f == nil {
		if fs.ctx.Err() != nil {
			return
		}
		f = &feed{wake: wakeup.New()}
		fs.byPeer[to] = f
		fs.wg.Go(func() { fs.run(to, f) })
	}
	cost := len(r.payload) + frameCost
	if f.bytes+cost > feedQueueMax {
		return
	}
	f.queue, f.bytes = append(f.queue, r), f.bytes+cost
	f.wake.Raise()
}

// run serves a feed until it fails or is idle, and removes it.
func (fs *feeds) run(to Peer, f *feed) {
	err := fs.write(to, f)
	if err == nil {
		return
	}
	fs.log.Debug("connection for forwarded messages failed", "peer", to.Node, "reason", err)
	sleep.For(fs.ctx, feedPause)
	fs.mu.Lock()
	defer fs.mu.Unlock()
	delete(fs.byPeer, to)
}

// write returns nil after it has removed an idle feed.
func (fs *feeds) write(to Peer, f *feed) error {
	dialing, cancel := context.WithTimeout(fs.ctx, feedTimeout)
	conn, err := fs.dial(dialing, to)
	cancel()
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(fs.ctx, func() { conn.Close() })()
	w := bufio.NewWriterSize(conn, feedBuffer)
	idle := time.NewTicker(feedIdle)
	defer idle.Stop()
	var batch []record
	for used := false; ; {
		select {
		case <-fs.ctx.Done():
			return fs.ctx.Err()
		case <-idle.C:
			if !used && fs.removeIfEmpty(to, f) {
				return nil
			}
			used, batch = false, nil
			continue
		case <-f.wake:
		}
		fs.mu.Lock()
		batch, f.queue, f.bytes, used = f.queue, batch[:0], 0, true
		fs.mu.Unlock()
		conn.SetWriteDeadline(time.Now().Add(feedTimeout))
		for _, r := range batch {
			r.writeTo(w)
		}
		clear(batch)
		if err := w.Flush(); err != nil {
			return err
		}
	}
}

func (fs *feeds) removeIfEmpty(to Peer, f *feed) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if len(f.queue) > 0 {
		return false
	}
	delete(fs.byPeer, to)
	return true
}
