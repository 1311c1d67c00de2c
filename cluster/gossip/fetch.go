package gossip

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/vmihailenco/msgpack/v5"

	"innkeeper/cluster/link"
)

// A gateway node finds the core nodes through the same join addresses as any node. It asks for their gossip member list with
// memberlist's push/pull exchange and pushes an empty list, so it never becomes a gossip member itself.

const (
	// memberlist's message types.
	typePushPull, typeError = 6, 13

	memberListMax = 1 << 20 // bytes
	fetchTimeout  = 3 * time.Second
)

// pushPullHeader and pushPullNode are memberlist's wire types.
type pushPullHeader struct {
	Nodes, UserStateLen int
	Join                bool
}

type pushPullNode struct {
	Name       string
	Addr, Meta []byte
	Port       uint16
	State      memberlist.NodeStateType
}

// Fetch returns the gossip members that the first seed to answer knows, preferring a seed that belongs to a cluster. It returns an
// error if there are none.
func Fetch(ctx context.Context, network link.Net, seeds []string) (nodes []Node, err error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	var asking sync.WaitGroup
	var mu sync.Mutex
	done := false
	record := func(list []Node, failure error) {
		mu.Lock()
		defer mu.Unlock()
		if err = errors.Join(err, failure); len(list) > 0 && !done {
			nodes = list
			if done = slices.ContainsFunc(list, func(n Node) bool { return n.ClusterID != "" }); done {
				cancel()
			}
		}
	}
	for _, seed := range seeds {
		asking.Go(func() {
			addrs, failure := resolve(ctx, seed)
			record(nil, failure)
			for _, addr := range addrs {
				asking.Go(func() { record(fetchFrom(ctx, network, addr)) })
			}
		})
	}
	asking.Wait()
	if len(nodes) == 0 {
		return nil, errors.New(oneLine(errors.Join(errors.New("no gossip members found"), err)))
	}
	return nodes, nil
}

func fetchFrom(ctx context.Context, network link.Net, addr netip.AddrPort) ([]Node, error) {
	conn, err := network.Dial(ctx, addr.String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	header, _ := msgpack.Marshal(pushPullHeader{}) // plain data
	if _, err := conn.Write(append([]byte{typePushPull}, header...)); err != nil {
		return nil, err
	}
	nodes, err := readMemberList(conn)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return nodes, nil
}

// readMemberList decodes the answer to a push/pull request, and returns the live nodes ordered by node and boot.
func readMemberList(from io.Reader) (nodes []Node, err error) {
	r := bufio.NewReader(io.LimitReader(from, memberListMax))
	kind, err := r.ReadByte()
	if err != nil {
		return nil, err
	}
	decoder := msgpack.NewDecoder(r)
	if kind != typePushPull {
		var refusal struct{ Error string }
		if kind == typeError && decoder.Decode(&refusal) == nil {
			return nil, errors.New(refusal.Error)
		}
		return nil, errors.New("not a gossip address")
	}
	var header pushPullHeader
	if err := decoder.Decode(&header); err != nil {
		return nil, err
	}
	for range header.Nodes {
		var n pushPullNode
		if err := decoder.Decode(&n); err != nil {
			return nil, err
		}
		node, err := decodeNode(&memberlist.Node{Name: n.Name, Addr: n.Addr, Port: n.Port, Meta: n.Meta})
		if err == nil && node.Version == link.Version && (n.State == memberlist.StateAlive || n.State == memberlist.StateSuspect) {
			nodes = append(nodes, *node)
		}
	}
	return sortNodes(nodes), nil
}

// Refusal encodes an error as memberlist does on a stream: {"Error": text} in MessagePack.
func Refusal(text string) []byte {
	b := append([]byte{typeError, 0x81, 0xa5}, "Error"...)
	return append(binary.BigEndian.AppendUint16(append(b, 0xda), uint16(len(text))), text...)
}
