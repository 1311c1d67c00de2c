package gossip

import (
	"bytes"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"
	"github.com/vmihailenco/msgpack/v5"
)

func memberListOf(nodes ...pushPullNode) []byte {
	b := bytes.NewBuffer([]byte{typePushPull})
	encoder := msgpack.NewEncoder(b)
	encoder.Encode(pushPullHeader{Nodes: len(nodes)})
	for _, n := range nodes {
		encoder.Encode(n)
	}
	return b.Bytes()
}

func sampleMemberList() []byte {
	node := func(name string, state memberlist.NodeStateType) pushPullNode {
		return pushPullNode{Name: name, Addr: []byte{10, 0, 0, 1}, Meta: Meta{Version: 1, Addr: "h:1"}.encode(), State: state}
	}
	return memberListOf(node("b/1", memberlist.StateSuspect), node("c/1", memberlist.StateLeft), node("a/1", memberlist.StateAlive))
}

func TestReadMemberList(t *testing.T) {
	nodes, err := readMemberList(bytes.NewReader(sampleMemberList()))
	if err != nil || len(nodes) != 2 || nodes[0].Node != "a" || nodes[1].Node != "b" || nodes[0].Addr != "h:1" {
		t.Errorf("%+v, %v", nodes, err)
	}
	for answer, want := range map[string]string{string(Refusal("a secret is required")): "secret", "HTTP/1.1 400": "not a gossip address"} {
		if _, err := readMemberList(strings.NewReader(answer)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", answer, err, want)
		}
	}
}

func FuzzMemberList(f *testing.F) {
	f.Add(sampleMemberList())
	f.Add(Refusal("a secret is required"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if nodes, err := readMemberList(bytes.NewReader(b)); err != nil && nodes != nil {
			t.Fatalf("%d nodes with the error %v", len(nodes), err)
		}
	})
}
