package cluster

import (
	"encoding/hex"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
)

var (
	goldenRenewal = renewal{
		member:   Member{Node: "n1", Boot: "b2", State: Alive, Cluster: "10.0.0.1:7901", Gossip: "10.0.0.1:7911", Client: "10.0.0.1:8081", Admin: "10.0.0.1:8091"},
		replaces: "b1", version: 300, gone: []Peer{{"n2", "b3"}, {"n3", "b4"}}, recovering: true, coldMs: 1700000000000,
	}
	goldenAnswers = []answer{
		{verdict: verdictGranted, ttl: 4 * time.Second, recovering: true, coldMs: 1700000000000},
		{verdict: verdictWait},
		{verdict: verdictNotLeader, node: "n2", addr: "10.0.0.2:7901"},
		{verdict: verdictDead},
		{verdict: verdictChallenge, boot: "b1"},
	}
	goldenProposal = proposal{nodes: []Server{{ID: "n1", Addr: "10.0.0.1:7901"}, {ID: "n2", Addr: "10.0.0.2:7901"}}}
)

// Nodes of one protocol version understand each other whatever they were built from: these bytes hold.
func TestWireIsGolden(t *testing.T) {
	var b strings.Builder
	line := func(what string, raw []byte) { fmt.Fprintf(&b, "%s %s\n", what, hex.EncodeToString(raw)) }
	line("renewal", appendRenewal(nil, goldenRenewal))
	for _, a := range goldenAnswers {
		line(fmt.Sprintf("answer-%d", a.verdict), appendAnswer(nil, a))
	}
	line("proposal", appendProposal(nil, goldenProposal))
	const golden = "testdata/wire.txt"
	if os.Getenv("UPDATE_GOLDEN") != "" {
		if err := os.WriteFile(golden, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if b.String() != string(want) {
		t.Errorf("the wire changed; that needs another link.Version:\n%s", b.String())
	}
}

func TestWireComesBack(t *testing.T) {
	if r, err := decodeRenewal(appendRenewal(nil, goldenRenewal)); err != nil || !reflect.DeepEqual(r, goldenRenewal) {
		t.Errorf("renewal: %+v %v", r, err)
	}
	for _, a := range append(goldenAnswers, answer{verdict: verdictGranted, ttl: time.Second, permissions: 1 << 40}) {
		if got, err := decodeAnswer(appendAnswer(nil, a)); err != nil || got != a {
			t.Errorf("answer: %+v %v, want %+v", got, err, a)
		}
	}
	if p, err := decodeProposal(appendProposal(nil, goldenProposal)); err != nil || !p.equal(goldenProposal) {
		t.Errorf("proposal: %+v %v", p, err)
	}
}

func FuzzRenewal(f *testing.F) {
	f.Add(appendRenewal(nil, goldenRenewal))
	f.Add(appendRenewal(nil, renewal{member: Member{Node: "n", Boot: "b", Attributes: Attributes{Region: "eu", Zone: "a"}}}))
	f.Add(appendRenewal(nil, renewal{member: Member{Node: "n", Boot: "b"}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeRenewal(b)
		if err != nil {
			return
		}
		if again, err := decodeRenewal(appendRenewal(nil, r)); err != nil || !reflect.DeepEqual(again, r) {
			t.Fatalf("%+v → %+v, %v", r, again, err)
		}
	})
}

func FuzzAnswer(f *testing.F) {
	for _, a := range goldenAnswers {
		f.Add(appendAnswer(nil, a))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := decodeAnswer(b)
		if err != nil {
			return
		}
		if again, err := decodeAnswer(appendAnswer(nil, a)); err != nil || again != a {
			t.Fatalf("%+v → %+v, %v", a, again, err)
		}
	})
}

func FuzzProposal(f *testing.F) {
	f.Add(appendProposal(nil, goldenProposal))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := decodeProposal(b)
		if err != nil {
			return
		}
		if again, err := decodeProposal(appendProposal(nil, p)); err != nil || !again.equal(p) {
			t.Fatalf("%+v → %+v, %v", p, again, err)
		}
	})
}
