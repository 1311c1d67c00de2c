package inflight

import "testing"

func TestLargeRequestsFailFirst(t *testing.T) {
	var p Pool
	p.Resize(30 << 20)
	large, endLarge := p.Begin(t.Context())
	if err := Charge(large, 8<<20); err != nil {
		t.Fatal(err)
	}
	second, endSecond := p.Begin(t.Context())
	if err := Charge(second, 4<<20); err != ErrExhausted {
		t.Errorf("a request that does not fit has the error %v", err)
	}
	small, endSmall := p.Begin(t.Context())
	if err := Charge(small, freeBytes); err != nil {
		t.Errorf("a small request is refused: %v", err)
	}
	endSecond()
	if err := Charge(small, 1<<20); err != nil {
		t.Errorf("a request is refused although there is room again: %v", err)
	}
	endLarge()
	endSmall()
	if Charge(large, 1<<20); p.Used() != 0 {
		t.Errorf("%d bytes are charged after all requests have ended", p.Used())
	}
}
