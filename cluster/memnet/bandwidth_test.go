package memnet

import (
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestConnectionsShareTheBandwidth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New(1)
		defer n.Close()
		n.Bandwidth("10.0.0.1", "10.0.0.2", 1_000_000)
		ln, err := n.Host("10.0.0.2").Listen("10.0.0.2:80")
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		var transfers sync.WaitGroup
		for range 2 {
			out, err := n.Host("10.0.0.1").Dial(t.Context(), "10.0.0.2:80")
			if err != nil {
				t.Fatal(err)
			}
			in, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			transfers.Go(func() { out.Write(make([]byte, 1_500_000)) })
			transfers.Go(func() { io.CopyN(io.Discard, in, 1_500_000) })
		}
		transfers.Wait()
		if took := time.Since(began); took != 3*time.Second {
			t.Errorf("3 MB took %v at 1 MB/s", took)
		}
	})
}
