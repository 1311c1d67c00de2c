package parallel

import (
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallsOverlapAndKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		results, errs := Map([]time.Duration{3, 1, 2}, func(d time.Duration) (int, error) {
			time.Sleep(d)
			if d == 1 {
				return 0, io.EOF
			}
			return int(d), nil
		})
		if !slices.Equal(results, []int{3, 0, 2}) || !slices.Equal(errs, []error{nil, io.EOF, nil}) || time.Since(began) != 3 {
			t.Errorf("got %v and %v after %v", results, errs, time.Since(began))
		}
		if errs := Each([]error{nil, io.EOF}, func(err error) error { return err }); !slices.Equal(errs, []error{nil, io.EOF}) {
			t.Errorf("Each returned %v", errs)
		}
	})
}
