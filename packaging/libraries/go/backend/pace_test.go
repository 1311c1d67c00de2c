package backend

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestEveryKeepsItsPaceUntilTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
		defer cancel()
		began := time.Now()
		var starts []float64
		for round := range new(Job).Every(ctx, 10*time.Second) {
			starts = append(starts, time.Since(began).Seconds())
			time.Sleep(map[int]time.Duration{1: 3 * time.Second, 2: 25 * time.Second}[round])
		}
		if !slices.Equal(starts, []float64{0, 10, 35, 45, 55}) || time.Since(began) != time.Minute {
			t.Errorf("the rounds began at %v, and ended after %v", starts, time.Since(began))
		}
		if rounds := slices.Collect((&Job{FinalRun: true}).Every(t.Context(), time.Second)); len(rounds) != 1 {
			t.Errorf("a final run has the rounds %v", rounds)
		}
	})
}
