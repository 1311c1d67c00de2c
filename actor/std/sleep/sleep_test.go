package sleep

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestForEndsWithTheTimeOrTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began := time.Now()
		if slept := For(ctx, time.Second); !slept || time.Since(began) != time.Second {
			t.Errorf("a second: %v after %v", slept, time.Since(began))
		}
		if slept := For(ctx, time.Hour); slept || time.Since(began) != 3*time.Second {
			t.Errorf("beyond the deadline: %v after %v", slept, time.Since(began))
		}
		for range 100 {
			if For(ctx, 0) {
				t.Fatal("a timer that is due hides the end of the context")
			}
		}
	})
}
