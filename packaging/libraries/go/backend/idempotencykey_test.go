package backend

import (
	"errors"
	"testing"
)

func TestNoIdempotencyKeyWithoutSeed(t *testing.T) {
	m := Message{conversation: &conversation{}}
	if key, err := m.IdempotencyKey(); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %q, %v; want an error, because equal serials of two channels would have one key", key, err)
	}
}
