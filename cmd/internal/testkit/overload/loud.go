package overload

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

const (
	// unackedBytes is how much a publisher sends ahead. It equals the default window of a connection.
	unackedBytes = 1 << 20
	// The readers share readChannels channels, each with one page of history.
	readChannels = 4
	pageMessages = 5
	pageMessage  = 50_000
)

func (r *run) loudChannel(publisher int) string { return fmt.Sprint(r.prefix, "loud-", publisher) }
func (r *run) readChannel(reader int) string {
	return fmt.Sprint(r.prefix, "read-", reader%readChannels)
}

func (r *run) loudAddr(i int) string { return r.Nodes[r.Load.Through[i%len(r.Load.Through)]].Client }

// flood publishes numbered messages on one connection until ctx ends.
func (r *run) flood(ctx context.Context, publisher int) {
	conn, _, err := r.endpoint(LoudKey).Connect(ctx, r.loudAddr(publisher))
	if err != nil {
		r.problem("a loud publisher cannot connect: %v", err)
		return
	}
	var reader sync.WaitGroup
	defer reader.Wait()
	defer conn.Close()
	unacked := make(chan struct{}, max(1, unackedBytes/r.Load.Size))
	reader.Go(func() { r.readAnswers(ctx, conn, publisher, unacked) })

	every := time.Duration(r.Load.Publishers*r.Load.Size) * time.Second / time.Duration(r.Load.Rate)
	data, due := make([]byte, r.Load.Size), time.Now().Add(every*time.Duration(publisher)/time.Duration(r.Load.Publishers))
	var buf []byte
	for serial := int64(0); ctx.Err() == nil; serial++ {
		time.Sleep(time.Until(due))
		due = due.Add(every)
		select {
		case unacked <- struct{}{}:
		case <-ctx.Done():
			return
		}
		binary.BigEndian.PutUint64(data, uint64(serial+1))
		buf = wire.AppendPublish(buf[:0], conn.Format, r.loudChannel(publisher), serial, nil, frame.Message{Kind: frame.BinaryData, Data: data})
		if conn.Write(ctx, buf) != nil {
			return
		}
	}
}

func (r *run) readAnswers(ctx context.Context, conn *client.Conn, publisher int, unacked <-chan struct{}) {
	for {
		pm, err := conn.Receive(ctx)
		if err != nil {
			if ctx.Err() == nil {
				r.problem("a loud publisher was disconnected: %v", err)
			}
			return
		}
		if pm.Action != wire.ActionAck && pm.Action != wire.ActionNack {
			continue
		}
		count := int(pm.Count)
		for range count {
			<-unacked
		}
		if pm.Action == wire.ActionNack && pm.Error.Code != errcode.Busy {
			r.problem("a loud publish failed with an error other than %d: %v", errcode.Busy, pm.Error)
		}
		r.record(func(rep *Report) {
			switch {
			case !rep.ended.IsZero():
			case pm.Action == wire.ActionNack:
				rep.Rejected += count
			default:
				if rep.AckedBytes += count * r.Load.Size; publisher == 0 {
					rep.loudAcked += uint64(count)
				}
			}
		})
	}
}

// loudSubscriber checks that it receives the first publisher's messages in order, or is told that it does not.
type loudSubscriber struct {
	client.Ignore
	run   *run
	index int
}

func (r *run) startSubscribers(ctx context.Context, running *sync.WaitGroup) (clients group) {
	r.report.subscribers = make([]subscription, len(r.Load.Subscribers))
	for i, node := range r.Load.Subscribers {
		clients = append(clients, r.connect(ctx, running, LoudKey, node, loudSubscriber{run: r, index: i}, r.loudChannel(0)))
	}
	return clients
}

// Attached implements client.Events.
func (s loudSubscriber) Attached(_ *client.Channel, pm *wire.ProtocolMessage, _ bool) {
	if pm.Error != nil {
		s.run.record(func(rep *Report) { rep.subscribers[s.index].warned, rep.Gaps = true, rep.Gaps+1 })
	}
}

// Received implements client.Events.
func (s loudSubscriber) Received(_ *client.Channel, pm *wire.ProtocolMessage) {
	for _, m := range pm.Messages {
		number := binary.BigEndian.Uint64(m.Data)
		var was subscription
		var rejected bool
		s.run.record(func(rep *Report) {
			was, rep.subscribers[s.index], rejected = rep.subscribers[s.index], subscription{last: number}, rep.Rejected > 0
			rep.DeliveredBytes += len(m.Data)
		})
		if number <= was.last || number > was.last+1 && !was.warned && !rejected {
			s.run.problem("a loud subscriber received message %d after %d without a notice", number, was.last)
		}
	}
}

// request makes an HTTP request of LoudApp, and discards the body of the response.
func (r *run) request(ctx context.Context, method, addr, channel string, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+"/channels/"+channel+"/messages", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	name, secret, _ := strings.Cut(LoudKey, ":")
	req.SetBasicAuth(name, secret)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", "application/x-msgpack")
	res, err := r.HTTP.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	_, err = io.Copy(io.Discard, res.Body)
	return res, err
}

// fillHistory publishes what the readers will read.
func (r *run) fillHistory(ctx context.Context) error {
	body := fmt.Appendf(nil, `{"data":%q}`, strings.Repeat("x", pageMessage))
	for i := range min(r.Load.Readers, readChannels) * pageMessages {
		res, err := r.request(ctx, "POST", r.loudAddr(i), r.readChannel(i/pageMessages), body)
		if err != nil {
			return err
		}
		if res.StatusCode != http.StatusCreated {
			return fmt.Errorf("publishing the history: %s", res.Status)
		}
	}
	return nil
}

// read requests history once per second until ctx ends.
func (r *run) read(ctx context.Context, reader int) {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		switch res, err := r.request(ctx, "GET", r.loudAddr(reader/readChannels), r.readChannel(reader), nil); {
		case ctx.Err() != nil:
		case err != nil:
			r.problem("a history request failed: %v", err)
		case res.StatusCode == http.StatusOK:
			r.record(func(rep *Report) { rep.Reads++ })
		case res.StatusCode == http.StatusServiceUnavailable && res.Header.Get("Retry-After") != "":
			r.record(func(rep *Report) { rep.Rejected++ })
		default:
			r.problem("a history request got %s instead of a retryable error", res.Status)
		}
	}
}
