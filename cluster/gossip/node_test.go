package gossip

import (
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"

	"innkeeper/cluster/link"
)

var goldenMeta = Meta{Version: 1, ClusterID: "c0ffee", HasState: true, Expect: 3, Addr: "10.0.0.1:7901", Client: "10.0.0.1:8081", Admin: "10.0.0.1:8091"}

// All releases exchange these bytes.
func TestMetaIsGolden(t *testing.T) {
	const want = "010663306666656501030d31302e302e302e313a373930310d31302e302e302e313a383038310d31302e302e302e313a38303931"
	b := goldenMeta.encode()
	if got := hex.EncodeToString(b); got != want {
		t.Errorf("encoded as %s, want %s", got, want)
	}
	if m, err := decodeMeta(b); err != nil || m != goldenMeta {
		t.Errorf("decoded as %+v, %v", m, err)
	}
	for n := range b {
		if _, err := decodeMeta(b[:n]); err == nil {
			t.Errorf("the first %d bytes were accepted", n)
		}
	}
}

func TestMetaFitsIntoGossip(t *testing.T) {
	long := strings.Repeat("x", link.IDMax)
	want := Meta{Version: 1, ClusterID: long, HasState: true, Expect: 255, Addr: long, Client: long, Admin: long}
	b := want.encode()
	if got, err := decodeMeta(b); len(b) > memberlist.MetaMaxSize || err != nil || got != want {
		t.Errorf("%d bytes, decoded as %+v, %v", len(b), got, err)
	}
}

func TestNames(t *testing.T) {
	for _, p := range []link.Peer{{Node: "n1", Boot: "b1"}, {Node: "cq2v", Boot: "d0p8.x"}} {
		if got, err := parseName(nameOf(p)); err != nil || got != p {
			t.Errorf("%v became %v, %v", p, got, err)
		}
	}
	for _, name := range []string{"", "n1", "/b", "n/", "a/b/c", "n 1/b"} {
		if got, err := parseName(name); !errors.Is(err, errMalformed) {
			t.Errorf("%q became %v, %v", name, got, err)
		}
	}
}

//fuzz:preauth
func FuzzMeta(f *testing.F) {
	f.Add(goldenMeta.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMeta(b)
		if err != nil || m.Version != link.Version {
			return
		}
		if again, err := decodeMeta(m.encode()); err != nil || again != m {
			t.Fatalf("%+v became %+v, %v", m, again, err)
		}
	})
}
