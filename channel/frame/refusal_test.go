package frame

import "testing"

func TestOlderNodesReceiveStorageRefusalsAsBusy(t *testing.T) {
	for _, tc := range []struct {
		refusal Refusal
		level   int
		want    Refusal
	}{
		{DiskFull, 2, Busy}, {DiskBehind, 1, Busy}, {StorageLimit, 2, Busy}, {Damaged, 2, Busy}, {StoreUnavailable, 2, Busy},
		{DiskFull, Level3, DiskFull}, {TooFast, 1, TooFast}, {Accepted, 1, Accepted},
	} {
		sent := &Published{Req: 7, Refusal: tc.refusal}
		got := WithKnownRefusal(sent, func() int { return tc.level }).(*Published)
		if got.Refusal != tc.want || got.Req != 7 || sent.Refusal != tc.refusal {
			t.Errorf("refusal %d at level %d: got %+v, want refusal %d and an unchanged original", tc.refusal, tc.level, got, tc.want)
		}
	}
}

func TestOlderNodesGetBusyForMemory(t *testing.T) {
	for level, want := range map[int]Refusal{Level3: Busy, Level4: MemoryShare} {
		peer := func() int { return level }
		published, refused := WithKnownRefusal(&Published{Refusal: MemoryShare}, peer), WithKnownRefusal(&Refused{Why: MemoryShare}, peer)
		if published.(*Published).Refusal != want || refused.(*Refused).Why != want {
			t.Errorf("level %d gets %+v and %+v", level, published, refused)
		}
	}
}

func TestOlderNodesGetTheReadFailuresThatTheyExpect(t *testing.T) {
	for _, why := range []Refusal{CopiesDown, StoreUnavailable} {
		for level, want := range map[int][2]Refusal{2: {Busy, Busy}, Level8: {StoreUnavailable, Busy}, Level9: {why, why}} {
			known := func(m ToGateway) ToGateway { return WithKnownRefusal(m, func() int { return level }) }
			publish := known(&Published{Refusal: why}).(*Published).Refusal
			queries := [3]Refusal{
				known(&HistoryResult{Refusal: why}).(*HistoryResult).Refusal,
				known(&QueryResult{Refusal: why}).(*QueryResult).Refusal,
				known(&PresencePage{Refusal: why}).(*PresencePage).Refusal,
			}
			if publish != want[0] || queries != [3]Refusal{want[1], want[1], want[1]} {
				t.Errorf("refusal %d at level %d: a publish gets %d, and queries get %d", why, level, publish, queries)
			}
		}
	}
}
