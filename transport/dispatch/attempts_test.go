package dispatch

import (
	"testing"
	"time"
)

func TestSuccessesDoNotDisplaceFailedAttempts(t *testing.T) {
	var log AttemptLog
	for i := range 1000 {
		log.Add(Attempt{Time: time.Unix(int64(i), 0), Accepted: i != 3})
	}
	if list := log.List(); len(list) != AttemptsKept+1 || list[0].Time.Unix() != 999 || list[AttemptsKept].Accepted {
		t.Errorf("got %+v", list)
	}
}
