package arrivals

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestBrake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Brake
		b.Wait()
		(*Brake)(nil).Wait()
		b.Set(true)
		b.Set(true)
		passed := make(chan time.Duration, 2)
		began := time.Now()
		for range 2 {
			go func() {
				b.Wait()
				passed <- time.Since(began)
			}()
		}
		time.Sleep(time.Second)
		b.Set(false)
		for range 2 {
			if after := <-passed; after != time.Second {
				t.Errorf("waited for %v", after)
			}
		}
		b.Set(false)
		b.Wait()
	})
}

// TestClientsThatGaveUp: a client that closed its connection long before it is accepted is left out; one that has only
// finished its request is served.
func TestClientsThatGaveUp(t *testing.T) {
	below, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer below.Close()
	dial := func(says string) *net.TCPConn {
		c, err := net.Dial("tcp", below.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(c, says)
		return c.(*net.TCPConn)
	}
	dial("gone").Close()
	time.Sleep(halfClosedFor + 100*time.Millisecond) // the kernel's clock says how long it has been silent
	half := dial("half")
	defer half.Close()
	half.CloseWrite()
	c, err := Listener{Listener: below}.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got, _ := io.ReadAll(c); string(got) != "half" {
		t.Errorf("accepted the client that said %q", got)
	}
}
