package link

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
)

func TestOversizedMessagesArriveInOrder(t *testing.T) {
	const frameMax, queueBytes = 1000, 8000
	for _, to := range []string{"n2", "n1"} { // a peer, and the node itself
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t)
			defer p.close()
			tweak := func(c *Config) {
				c.FrameMax, c.QueueBytes = frameMax, queueBytes
			}
			a, b := p.open("n1", "b1", "c", tweak), p.open("n2", "b1", "c", tweak)
			var sent, received [][]byte
			a.handlers[7] = func(_ Peer, m []byte) { received = append(received, m) }
			b.handlers[7] = a.handlers[7]
			session, _ := p.meet("n1", "n2")
			send := func(m []byte) bool { return a.send("n2", session, frameMessage, 7, nil, m) }
			if to == "n1" {
				send = func(m []byte) bool { return a.local.send(0, 7, m) }
			}

			random := rand.NewChaCha8([32]byte{})
			for _, size := range []int{1, frameMax + 1, 2, 4 * frameMax, 5 * queueBytes, frameMax, 6*queueBytes + 7, 3} {
				m := make([]byte, size)
				random.Read(m)
				if sent = append(sent, m); !send(m) {
					t.Errorf("%d bytes to %s were refused", size, to)
				}
			}
			if send(make([]byte, chunkedRoom*queueBytes+1)) {
				t.Errorf("a message above the limit was sent to %s", to)
			}
			synctest.Wait()
			if !slices.EqualFunc(sent, received, bytes.Equal) {
				t.Errorf("%s received %d of %d messages, or other bytes", to, len(received), len(sent))
			}
			if a.Session("n2") != session || a.count.queueOverflows.Load() != 0 {
				t.Error("the link was reset")
			}
		})
	}
}

func TestAssemblerRejectsMalformedChunks(t *testing.T) {
	for name, next := range map[string]frame{
		"too large":    {typ: frameChunk, kind: 7, payload: make([]byte, 8)},
		"another kind": {typ: frameMessage, kind: 8},
		"a request":    {typ: frameRequest, kind: 7},
	} {
		a := assembler{limit: 10}
		if _, complete, err := a.add(frame{typ: frameChunk, kind: 7, payload: make([]byte, 3)}); complete || err != nil {
			t.Fatalf("first chunk: complete %v, %v", complete, err)
		}
		if _, _, err := a.add(next); !errors.Is(err, errWire) {
			t.Errorf("%s: got %v, want a wire error", name, err)
		}
	}
}
