package meter

import "testing"

func TestFixturesAcceptWholeNumbersWithAFraction(t *testing.T) {
	entries, err := ParseFixtures([]byte(`[{"intervalId":"2020-01-01:10:00","inbound":{"rest":{"messages":{"count":7.0,"data":7e3}}}}]`))
	if err != nil || entries[0].Row.Counters[InboundREST] != 7 || entries[0].Row.Counters[InboundRESTBytes] != 7000 {
		t.Errorf("got %+v, %v", entries, err)
	}
	if _, err := ParseFixtures([]byte(`[{"intervalId":"2020-01-01:10:00","channels":{"peak":7.5}}]`)); err == nil {
		t.Error("a peak of 7.5 was accepted")
	}
}
