package cluster

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster/link"
	"innkeeper/cluster/wire"
)

// question asks a node to answer when something is so: when it has applied a version of the view, and each of these
// partitions can move, or serves.
type question struct {
	version uint64
	opened  bool // whether they serve; else whether they can move
	parts   []asked
}

type asked struct {
	part  uint32
	epoch uint64
	to    string // node; "" when opened is asked
}

func appendQuestion(dst []byte, q question) []byte {
	dst = wire.AppendBool(binary.AppendUvarint(dst, q.version), q.opened)
	dst = binary.AppendUvarint(dst, uint64(len(q.parts)))
	for _, a := range q.parts {
		dst = binary.AppendUvarint(dst, uint64(a.part))
		dst = wire.AppendBytes(binary.AppendUvarint(dst, a.epoch), a.to)
	}
	return dst
}

func decodeQuestion(b []byte) (question, error) {
	r := newWireReader(b)
	q := question{version: r.Uvarint(), opened: r.Bool()}
	for range r.UpTo(questionMax) {
		a := asked{part: uint32(r.UpTo(1<<31 - 1)), epoch: r.Uvarint(), to: r.String(idMax)}
		if r.Err != nil {
			break
		}
		q.parts = append(q.parts, a)
	}
	if err := r.end(); err != nil {
		return question{}, err
	}
	return q, nil
}

// progress lets nodes wait for each other to apply a view, and to prepare or open partitions.
type progress struct{ *env }

// serve answers a question once its conditions hold. The caller's deadline bounds ctx.
func (p progress) serve(ctx context.Context, _ Peer, body []byte) ([]byte, error) {
	q, err := decodeQuestion(body)
	if err != nil {
		return nil, err
	}
	tick := time.NewTicker(readyPoll)
	defer tick.Stop()
	for !p.satisfied(&q) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-p.ctx.Done():
			return nil, link.ErrClosed
		}
	}
	return nil, nil
}

// satisfied removes the conditions that hold from a question, and reports whether none is left.
func (p progress) satisfied(q *question) bool {
	if p.cfg.Log.View().Version < q.version {
		return false
	}
	mover, ok := p.cfg.Observer.(MoveObserver)
	if !ok {
		return true
	}
	var left []asked
	for _, a := range q.parts {
		if q.opened && !mover.Opened(a.part, a.epoch) || !q.opened && !mover.Prepared(a.part, a.epoch, a.to) {
			left = append(left, a)
		}
	}
	q.parts = left
	return len(left) == 0
}

// awaitAll asks nodes their questions and waits for all answers, or until ctx ends.
func (p progress) awaitAll(ctx context.Context, questions map[string]*question) {
	var all sync.WaitGroup
	for node, q := range questions {
		all.Go(func() {
			body := appendQuestion(nil, *q)
			for ctx.Err() == nil {
				if _, err := p.links.Request(ctx, node, kindReady, body); err == nil {
					return
				}
				sleep.For(ctx, retryEvery)
			}
		})
	}
	all.Wait()
}

// awaitOpened waits until the owners of these partitions serve them, for a while: they may want to ask what came before.
func (p progress) awaitOpened(ctx context.Context, view *View, parts map[uint32]bool) {
	ctx, cancel := context.WithTimeout(ctx, settleFor)
	defer cancel()
	questions := map[string]*question{}
	for part := range parts {
		slot := view.Table.Slots[part]
		q := questions[slot.Owner]
		if q == nil {
			q = &question{version: view.Version, opened: true}
			questions[slot.Owner] = q
		}
		q.parts = append(q.parts, asked{part: part, epoch: slot.Epoch})
	}
	p.awaitAll(ctx, questions)
}
