package link

import (
	"bufio"
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"innkeeper/cluster/protocol"
)

// TestReleasedFrames: the links of the previous release know these frames and requests, and no others ever. What a peer does not know
// ends its link, or is lost.
func TestReleasedFrames(t *testing.T) {
	var types []byte
	for n := range 256 {
		b := appendFrameHeader(nil, frameType(n), 0, requestPrefix)
		if _, err := readFrame(bufio.NewReader(bytes.NewReader(append(b, make([]byte, requestPrefix)...))), 100); err == nil || n == int(framePing) {
			types = append(types, byte(n))
		}
	}
	if want := []byte{1, 2, 3, 4, byte(frameChunk)}; !slices.Equal(types, want) {
		t.Errorf("links know frames %v, want %v: send a new type only to peers whose level has it", types, want)
	}
}

// TestNewKindsGoToNewPeersOnly has a kind of frame that came with the newest level.
func TestNewKindsGoToNewPeersOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		at := func(level int) func(*Config) {
			return func(c *Config) {
				c.Level, c.Kinds = level, map[byte]int{1: protocol.LevelOldest, 9: protocol.LevelNewest}
			}
		}
		a := p.open("n1", "b1", "c", at(protocol.LevelNewest))
		p.open("n2", "b1", "c", at(protocol.LevelNewest))
		p.open("n3", "b1", "c", at(protocol.LevelOldest))
		p.meet("n1", "n2")
		p.meet("n1", "n3")
		for _, c := range []struct {
			node string
			kind byte
			ok   bool
		}{{"n1", 9, true}, {"n2", 9, true}, {"n3", 9, false}, {"n3", 1, true}, {"n4", 9, false}} {
			if err := a.checkKind(c.node, c.kind); (err == nil) != c.ok {
				t.Errorf("kind %d to %s: %v", c.kind, c.node, err)
			}
		}
		_, err := a.Request(t.Context(), "n3", 9, nil)
		if older, ok := errors.AsType[*OlderPeerError](err); !ok || older.Node != "n3" || !strings.Contains(err.Error(), "node n3 runs an older version") {
			t.Errorf("got %v", err)
		}
		if n := p.ends["n3"].count.framesUnhandled.Load(); n != 0 {
			t.Errorf("a released node got %d frames that it does not know", n)
		}
	})
}

// TestTooOldNodesAreRefused: the cluster uses level 3. A node of level 2 is told which version it needs, a released one gets an
// answer that it knows, and each is logged once.
func TestTooOldNodesAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		log := &strings.Builder{}
		a := p.open("n1", "b1", "c", func(c *Config) { c.Level, c.Logger = 3, slog.New(slog.NewTextHandler(log, nil)) })
		a.needs = func() Requirement { return Requirement{3, "0.3.0"} }
		for _, c := range []struct {
			node  string
			level int
			want  string
		}{
			{"n2", 1, "another protocol version"},
			{"n3", 2, "this version is below the cluster's feature level; upgrade this node to innkeeper 0.3.0 or later"},
			{"n4", 3, ""},
		} {
			e := p.open(c.node, "b1", "c", func(cfg *Config) { cfg.Level = c.level })
			for range 3 {
				link := &peerLink{links: e.Manager, node: "n1", wake: make(chan struct{}, 1), addrs: []string{"10.0.0.1:7901"}}
				_, err := link.dial(t.Context())
				refused, _ := errors.AsType[*RefusedError](err)
				if c.want == "" && err != nil || c.want != "" && (refused == nil || refused.Reason != c.want) {
					t.Errorf("%s: got %v, want %q", c.node, err, c.want)
				}
			}
		}
		if n := strings.Count(log.String(), `needed="innkeeper 0.3.0"`); n != 2 {
			t.Errorf("%d lines about two nodes: %s", n, log)
		}
	})
}

// TestRisenLevelEndsOlderLinks: a node that was linked before the level rose is refused afterwards.
func TestRisenLevelEndsOlderLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a := p.open("n1", "b1", "c", func(c *Config) { c.Level = 2 })
		p.open("n2", "b1", "c", func(c *Config) { c.Level = 2 })
		p.open("n3", "b1", "c", func(c *Config) { c.Level = 1 })
		stays, _ := p.meet("n1", "n2")
		p.meet("n1", "n3")
		a.needs = func() Requirement { return Requirement{2, "0.2.0"} }
		a.CloseOlder(2)
		for a.Session("n3") != 0 {
			<-a.news
		}
		if a.Session("n2") != stays {
			t.Error("the link with a newer node suffered")
		}
	})
}
