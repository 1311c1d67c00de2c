// Package peers finds the node that holds a client's connection, so that the client may continue on another one. It remembers
// when former boots of nodes ended: their connections were dropped then.
package peers

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/auth"
	"innkeeper/transport/gateway"
)

// formerMax is how many former boots are remembered.
const formerMax = 1000

// Directory knows the boots of all nodes. It implements gateway.Peers and is safe for concurrent use.
type Directory struct {
	boot  string
	ask   Ask
	began time.Time

	mu     sync.Mutex
	live   map[uint64]string    // node by auth.BootTag
	former map[uint64]time.Time // when each former boot ended
}

// Ask sends a question to another node, which answers with Answer.
type Ask func(ctx context.Context, node string, question []byte) ([]byte, error)

// New makes a Directory for a boot.
func New(boot string, ask Ask) *Directory {
	return &Directory{boot: boot, ask: ask, began: time.Now(), live: map[uint64]string{}, former: map[uint64]time.Time{}}
}

// Members sets the live members.
func (d *Directory) Members(live []tables.Member) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	before := d.live
	d.live = make(map[uint64]string, len(live))
	for _, p := range live {
		d.live[auth.BootTag(p.Boot)] = p.Node
		delete(d.former, auth.BootTag(p.Boot))
	}
	for tag := range before {
		if _, still := d.live[tag]; !still {
			d.former[tag] = now
		}
	}
	for len(d.former) > formerMax {
		oldest := now
		var first uint64
		for tag, at := range d.former {
			if !at.After(oldest) {
				first, oldest = tag, at
			}
		}
		delete(d.former, first)
	}
}

// Release implements gateway.Peers. An unknown boot had ended before this one began.
func (d *Directory) Release(ctx context.Context, tag uint64, id string) (gateway.Whereabouts, error) {
	d.mu.Lock()
	node, live := d.live[tag]
	over, known := d.former[tag]
	if !known {
		over = d.began
	}
	d.mu.Unlock()
	if !live {
		return gateway.Whereabouts{Fate: gateway.Dropped, Ago: time.Since(over)}, nil
	}
	question := binary.BigEndian.AppendUint64(nil, tag)
	question = append(binary.BigEndian.AppendUint64(question, auth.BootTag(d.boot)), id...)
	answer, err := d.ask(ctx, node, question)
	if err != nil {
		return gateway.Whereabouts{}, err
	}
	return readWhereabouts(answer)
}

// Answer answers the question of another node's boot. release lets go of a connection for a boot.
func (d *Directory) Answer(from string, question []byte, release func(id string, to uint64) gateway.Whereabouts) ([]byte, error) {
	if len(question) < 16 {
		return nil, fmt.Errorf("a question about a connection has %d bytes", len(question))
	}
	tag, to, id := binary.BigEndian.Uint64(question), binary.BigEndian.Uint64(question[8:]), string(question[16:])
	if tag != auth.BootTag(d.boot) || to != auth.BootTag(from) {
		return nil, fmt.Errorf("a question about a connection is from or for another start of a node")
	}
	return appendWhereabouts(nil, release(id, to)), nil
}

func appendWhereabouts(dst []byte, w gateway.Whereabouts) []byte {
	dst = append(dst, byte(w.Fate))
	dst = binary.BigEndian.AppendUint64(dst, uint64(w.Ago))
	return binary.BigEndian.AppendUint64(dst, w.Boot)
}

func readWhereabouts(b []byte) (gateway.Whereabouts, error) {
	if len(b) != 1+8+8 || b[0] > byte(gateway.Moved) {
		return gateway.Whereabouts{}, fmt.Errorf("an answer about a connection cannot be read: %x", b)
	}
	return gateway.Whereabouts{
		Fate: gateway.Fate(b[0]), Ago: time.Duration(binary.BigEndian.Uint64(b[1:])), Boot: binary.BigEndian.Uint64(b[9:]),
	}, nil
}

var _ gateway.Peers = (*Directory)(nil)
